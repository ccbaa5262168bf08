"""From marks to what people read.

scoring                  the results of tests and submissions, and their scores
doubts                   the signs that a score may mislead, and which of them withhold the mark
reporters, feedback      text, JSON, CSV and CI formats; a student's HTML page
explain                  explains correct answers from a run of Daadkvs
grade_column, gradebook  read a Canvas or Moodle export, choose the grades to enter, and write the upload

May import: base/, control/, tools/grading/intake/, tools/grading/judging/, tools/grading/running/, tools/report/.
"""
