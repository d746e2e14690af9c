"""Implements the operations that workflow code calls on its context: steps, requests, child runs and chapters.

Start at `context.py`, which maps each method of `ctx` to the module that performs it.
"""
