"""Requests that the server sends to addresses that users gave: webhooks and Web Push."""
