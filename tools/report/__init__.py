"""From the traces of a run to its story, and from a story to a page, a picture or text."""
