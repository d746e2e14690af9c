"""Code that only the runs of earlier releases need: their digests, error texts, approvals and journal formats.

A run may outlive the release that started it, and its replay must see exactly what the first pass saw. The *first
release* is early 0.1 (commit 376b92e), and *late 0.1* is commit 62416b8; see ``docs/upgrade-notes.md``.
"""
