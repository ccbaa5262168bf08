"""From marks to what people read.

scoring                          the results of tests and submissions, and their scores
attention                        what the teacher should check, and which doubts withhold a mark
record, recorded_submission      the record of a class's marks, from which every output is made
record_file, typed_json          store it beside the CSV file; record_version_1 migrates those of release 0.9.0
latest, marksheet                name and match its work, and give each student a row
csv_edits, hand_marks            read the teacher's scores from the CSV file, and find their rows
grade_column, gradebook          read a Canvas or Moodle export, choose the grades to enter, and write the upload
grading_run                      takes one run through these steps
outputs, stamps                  write the results, unless that would destroy something
reporters, feedback              text, JSON, CSV and CI formats; a student's HTML page
explain                          explains correct answers from a run of Daadkvs

May import: base/, control/, tools/grading/intake/, tools/grading/judging/, tools/grading/running/, tools/report/.
"""
