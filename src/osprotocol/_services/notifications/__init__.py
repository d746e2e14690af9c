"""Notifications: messages that tell people of open requests, the results of their runs, and problems.

`recipients.py` decides who is notified where, `outbox.py` stores what is due, and `dispatcher.py` is the background job
that fills the outbox and sends from it. The channels that format and transmit messages are in `server/channels/`.
"""
