"""Users and their credentials: tokens, sessions, links, and single sign-on and Slack accounts.

In this package, a *key* is the number of a user's row, and an *identity* is a name or address in the normal form that
`identity` returns. A method's argument `by` is the name for the audit log, unless a server has set `acting`.
"""
