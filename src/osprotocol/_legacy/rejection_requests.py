"""Recognizes the attention requests in which 0.6.0 asked about a denied approval; see `rejections.py`."""


def is_about_rejection(kind: str, payload: object) -> bool:
    """Return whether ``retry`` lets the run of a request with this kind and decoded payload go on despite a denial."""
    return kind == "attention" and isinstance(payload, dict) and payload.get("reason") == "rejection"
