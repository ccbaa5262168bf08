"""One run of one program.

workers, workspace               the worker processes, and the environment of a job
core_sharing                     when idle runs make room for others
program                          what to run, its limits, and its result
sandbox, process_tree            watch a run, and kill what it leaves
launch                           the forks that become the program
isolation, filesystem            namespaces, and the mounts in them
view, software                   the files that a run sees
cmake                            CMake projects in `test` without namespaces
ports                            fixed ports without namespaces
hints                            errors that point to a difference from a shell
grader_failures                  a full disk and other failures that are no program's fault
working_copy, scratch, folders   the files on disk

May import: base/.
"""
