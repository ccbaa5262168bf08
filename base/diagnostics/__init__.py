"""What helps to see into a process: tagged prints, tracebacks, breakpoints and traces.

May import: base/formats/, base/system/.
"""
