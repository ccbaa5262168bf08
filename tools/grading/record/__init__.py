"""The record of a class's marks, which carries results and hand marks from one run of `grade` to the next.

Every output is made from the record. Start reading at grading_run, which takes one run through the other modules.

record, recorded_submission  what is recorded about a class, and about one submission
succession, lineage          which of a run's submissions count, and which rows they replace
record_file, typed_json      store that beside the CSV file
record_version_1             migrates the records of release 0.9.0, before a run loads its record
record_version_3             converts those of release 0.12.0 and earlier, with marks_version_3, as they are read
record_version_4             converts those of release 0.13.0, and the result of record_version_3
csv_edits, hand_marks        read the teacher's scores from the CSV file, and find their rows
student_keys                 how a student is recognised in a class list that has changed
latest, marksheet            name and match the recorded work, and give each student a row
attention                    the list of what the teacher should check
outputs, stamps              write the results, unless that would destroy something

May import: base/, control/, tools/grading/intake/, tools/grading/judging/, tools/grading/results/,
tools/grading/running/.
"""
