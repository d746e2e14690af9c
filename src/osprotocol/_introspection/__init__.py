"""Reads bytecode, closures and frames, to guess what the user's code does without running it."""
