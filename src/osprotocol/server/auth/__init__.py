"""Authentication and authorization: who the caller is, and what they may see and do.

Each route declares a permission with `permissions.allow`. That dependency has `authenticator.py` resolve the request to
a `Principal`, the authenticated caller. The route then reads runs through `scoped_engine.py`, which hides the workflows
that the principal may not see (`scope.py`) and redacts secrets (`redaction.py`).
"""
