"""From the teacher's files to a command.

accounts                         turns the given paths into submissions; start reading here
downloads, platforms             open Canvas and Moodle downloads, and parse the names in them
assembly, sources                gather one student's uploads; say where a submission was found, and name it
roster, owners                   read a class list, and decide whose each submission is
submissions                      copies and builds a submission
archives, locator                unpack it and find its program
uploads                          restores executable bits and line endings, and removes the metadata of macOS
interpreters                     chooses its Python and packages
own_project                      copies the current folder for `test`

May import: base/, tools/grading/judging/, tools/grading/running/.
"""
