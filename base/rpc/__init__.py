"""Calls between processes, over RPyC. Other code mostly needs only transport.py.

May import: base/diagnostics/, base/formats/, base/system/.
"""
