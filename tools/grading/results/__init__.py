"""From marks to what people read.

scoring                          runs all tests and adds up the marks
marksheet, attention             one row per student, and what the teacher should check
gradebook                        fills in a Canvas or Moodle export
outputs, earlier                 write the results, and decide which earlier ones stay
entries, pages                   read earlier result files and pages
reporters, feedback              text, JSON, CSV and CI formats; a student's HTML page
explain                          explains correct answers from a run of Daadkvs

May import: base/, control/, tools/grading/intake/, tools/grading/judging/, tools/grading/running/, tools/report/.
"""
