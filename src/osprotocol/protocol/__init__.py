"""The data types that clients, engines and the HTTP API share.

*Options* (`_options.py`) are the frozen dataclasses that users construct, such as `Retry` and `RunOptions`. *Wire
models* (`_wire.py`) are the pydantic models that are sent as JSON, such as `RunSnapshot`. The class docstrings of both
are copied into JSON Schemas and the OpenAPI document, so notes for contributors belong in comments.
"""
