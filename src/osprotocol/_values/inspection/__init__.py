"""Inspects Python values and annotations without consuming or changing them.

`kinds` classifies a value and lists its parts, `traversal` walks nested values, and `columns` processes long lists in
bulk. `streams` inspects iterators and files, and `annotations` resolves the annotations of functions.
"""
