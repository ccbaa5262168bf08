"""Turn the traces of a run into a timeline, and the timeline into an HTML report or an SVG diagram.

May import: base/, checking/, control/, model.py, node/protocol/, router.py, vector_clock.py.
"""
