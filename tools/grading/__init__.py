"""Grading: runs other implementations of the nine commands on test scripts and scores their output.

The modules form four groups. Intake prepares a submission, the sandbox runs it, the correctness modules judge what it
printed, and the marks go to the results. bug_search/ (`daadkvs test`) and gradescope/ combine them, as scripts/grade.py
does. assignment/ holds the ready-made assignment. short_scripts generates random tests, and hidden_tests chooses among
them by the bugs in wrong_stores.

Intake: from the teacher's files to a command
    downloads, platforms             split Canvas and Moodle downloads into submissions
    roster, owners                   read a class list, and decide whose each submission is
    submissions                      copies and builds a submission
    archives, locator                unpack it and find its program
    interpreters                     chooses its Python and packages

Sandbox: one run of one program
    workers, workspace               the worker processes, and the environment of a job
    sandbox, process_tree            run a program within its limits, and kill what it leaves
    isolation, view, filesystem      namespaces, and the files that a run sees
    ports                            fixed ports without namespaces
    hints                            errors that point to a difference from a shell
    grader_failures                  a full disk and other failures that are no program's fault
    working_copy, scratch, folders   the files on disk

Correctness: from a script and an output to a mark
    suite, case, settings            read the tests
    script_rules, network            what a script may assume of any implementation
    output, patterns, crashes        parse stdout, and interpret the end of a run
    expected, allowed, matching      with `check = "outputs"`: compute the correct outputs, and align a run with them
    verdict, readings                with `check = "guarantees"`: divide a run into answers, and check them
    guarantees, spread, write_order  the guarantee checker
    marking                          turns either check into a mark with feedback

Results: from marks to what people read
    scoring                          runs all tests and adds up the marks
    marksheet, attention             one row per student, and what the teacher should check
    gradebook                        fills in a Canvas or Moodle export
    reporters, feedback              text, JSON, CSV and CI formats; a student's HTML page
    explain                          explains correct answers from a run of Daadkvs
"""
