"""`daadkvs play`: a live cluster in the browser.

May import: base/, checking/, control/, daadkvs.py, node/protocol/, router.py, vector_clock.py.
"""
