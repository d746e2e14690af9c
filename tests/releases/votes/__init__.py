"""Votes that the first two releases accepted and today's rules would not, as SQL dumps that each release wrote.

``python -m tests.releases.votes`` writes them again, by running `program` with the code of each release.
"""
