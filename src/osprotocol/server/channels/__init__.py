"""Notification channels: the ways in which the server reaches people, by mail, Apprise or Slack.

Start with `channels.py`, which picks the sender for each notification. `messages.py` writes the text. Who is notified,
and when, is decided in `_services/notifications/`.
"""
