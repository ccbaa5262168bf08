"""From the teacher's files to a command.

downloads, platforms             split Canvas and Moodle downloads into submissions
joining                          decides whether entries with similar names are one student's
roster, owners                   read a class list, and decide whose each submission is
submissions                      copies and builds a submission
archives, locator                unpack it and find its program
uploads                          restores executable bits and line endings, and removes the metadata of macOS
interpreters                     chooses its Python and packages
own_project                      copies the current folder for `test`

May import: base/, tools/grading/judging/, tools/grading/running/.
"""
