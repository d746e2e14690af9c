"""What other services post to receivers and callback URLs: bodies, events and handshakes."""
