"""Users, tokens, sessions and single sign-on accounts."""
