"""The Slack app: it posts requests as messages, and records the votes that people give with their buttons.

Outgoing, `messages.py` builds the messages, `message_sync.py` posts and updates them, and `api.py` makes the calls.
Incoming, `socket.py` receives button presses and `interactions.py` turns them into votes.
"""
