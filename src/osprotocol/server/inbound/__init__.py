"""Support for the webhooks that other services post to this server. The routes are in `routes/receivers.py`.

A *receiver* is a named endpoint, ``/webhooks/NAME``, that verifies a signature and then starts a run or sends a
message. A *callback URL* is an endpoint with a token, which a step creates for an external service to report back.
"""
