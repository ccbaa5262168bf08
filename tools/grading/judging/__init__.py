"""From a script and an output to a mark.

suite, case, settings, header    read the tests
script_rules, network, pitfalls  what a script may assume of any implementation
output, patterns, crashes        parse stdout, and interpret the end of a run
expected, allowed, matching      with `check = "outputs"`: compute the correct outputs, and align a run with them
diagnosis                        with `check = "outputs"`: why an answer is wrong, and which lines are extra
verdict, readings                with `check = "guarantees"`: divide a run into answers, and check them
divisions                        where the answers in an output can end, and where a person would see them end
output_faults                    what a wrong output proves
prefixes                         locate a fault, by running the program again on the start of the script
withdrawal                       take back findings that may quote the wrong lines
format_faults                    the messages about missing, extra and malformed answers
excerpts                         which lines of a long script bear on a fault
witness                          the first violation of a guarantee, and the answers that prove it
checkpoint                       runs the guarantee checker through a script
guarantees, spread, write_order  the guarantee checker
findings, connections            words what the checker finds, and cites the connections that it rests on
marking                          turns either check into a mark with feedback

May import: base/, checking/, control/, router.py, tools/grading/running/.
"""
