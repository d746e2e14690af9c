"""Executes the code of a run: its branches, steps, requests and child runs, and their replay."""
