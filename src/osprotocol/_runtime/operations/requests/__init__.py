"""The operations that wait for a person or a message: approvals, inputs and calls. Begin at `ask.py`."""
