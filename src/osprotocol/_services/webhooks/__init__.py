"""Webhooks: outgoing endpoints with their outbox, and incoming receivers."""
