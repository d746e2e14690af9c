"""Executes the code of a run: its branches, steps, requests and child runs, and their replay.

A worker enters this package through `Attempt` in `core/attempt.py`, and the adapters of agent frameworks through
`adapters.py`. ARCHITECTURE.md has a map of the subpackages.
"""
