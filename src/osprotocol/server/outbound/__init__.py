"""The server's outgoing HTTP requests: webhooks and Web Push, and the proxy setting for all its calls."""
