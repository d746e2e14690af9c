"""Notifications: who is notified of what, at which address, and the outbox."""
