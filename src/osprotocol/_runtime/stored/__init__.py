"""The stored forms of the facts that a replay reads: event types, fingerprints and markers.

The rest of the runtime works with the fields of the types defined here. Only the functions that format and parse them
know the stored text. Existing databases contain that text, so it must not change; see ``STORAGE-FORMAT.md``.
"""
