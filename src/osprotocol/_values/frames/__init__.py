"""Stores the arrays, frames and scalars of numpy, pandas, polars and Arrow in JSON.

These libraries are optional, so each is imported only when its data is encountered.
"""
