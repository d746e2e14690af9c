"""Users and their credentials: tokens, sessions, links, and single sign-on and Slack accounts."""
