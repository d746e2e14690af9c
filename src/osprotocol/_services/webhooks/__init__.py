"""Outgoing webhooks, which post the events of runs to other systems, and the receivers of incoming ones.

`endpoints.py` configures outgoing webhooks. `dispatcher.py` reads the journal, has `payloads.py` turn events into
deliveries, and keeps those in `outbox.py` until they arrive. Only `receivers.py` is about incoming webhooks.
"""
