"""The client's engine for a remote server: `Engine`, implemented on the API of ``osp serve``.

Start with `engine.py`. It builds requests with `bodies.py`, sends them with `transport.py`, and parses the responses
with `updates.py` and `problems.py`. `stream.py` and `watches.py` keep the handles of runs up to date. The package needs
the extra ``http``.
"""
