"""Stores values that have no declared type, as JSON in which a ``$type`` tag names each class.

`_values/serialization/` needs a declared type to read a value back. The attributes of exceptions, tracked state and the
values of agent frameworks have none. Each module extends the one before it: `data` writes containers and records,
`exceptions` adds exceptions, and `objects` adds instances of plain classes. `http_messages` handles httpx objects.
"""
