"""Tracked state: what a step changes in live data, and how that is replayed or undone."""
