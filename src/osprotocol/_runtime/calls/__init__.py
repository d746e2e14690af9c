"""Decides whether a call that the workflow makes is the one that a journal record describes.

The journal stores digests of a call, not its arguments, so the answer is partly a guess. A false match skips an effect
and a false mismatch repeats one, so a person is asked when the digests prove neither. The rest of the runtime imports
this package mostly through two modules: `describe.py` computes the digests of a call, and `compare.py` compares them
with the records.
"""
