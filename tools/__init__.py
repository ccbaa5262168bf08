"""Applications built on the store: reports, the browser playground, grading, random scripts and cleanup.

May import: base/, checking/, control/, daadkvs.py, master.py, model.py, node/, router.py, vector_clock.py.
"""
