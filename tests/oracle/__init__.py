"""The oracle: generated workflows must give the same result and effects on an engine as in plain Python.

`programs` generates them, `reference` calls them as plain Python, `driver` runs them on an engine, and `verdict`
compares the two. `search` looks for the smallest program for which they differ.
"""
