"""Reads bytecode, closures and frames, to guess what the user's code does without running it.

README.md in this folder lists each guess, its safe default, and what happens if it is wrong.
"""
