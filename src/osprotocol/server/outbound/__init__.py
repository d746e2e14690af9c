"""Requests that the server sends to user-supplied URLs: webhooks and Web Push. Also what all its calls share."""
