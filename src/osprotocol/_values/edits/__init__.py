"""Preserves what JSON does not show, such as classes and time zones, when an approver edits a payload's JSON.

`_lifecycle/edits.py` calls these modules.
"""
