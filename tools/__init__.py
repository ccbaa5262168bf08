"""Applications built on the store: reports, the browser playground, grading, and developer tools."""
