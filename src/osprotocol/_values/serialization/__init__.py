"""Values to JSON and back, checked by reading them again.

`Codec.dump` writes a value of a declared type in these stages:

1. Validate it with its `compiled_type`. Iterators are read, and `substitution` replaces what pydantic cannot write.
2. Write its JSON. If that fails, `write_errors` finds the part to blame.
3. Read that JSON back. `provenance` notes which classes were written, so that `members` can tell a union's apart.
4. Compare the two values (`roundtrip`; `bulk_roundtrip` for long lists). A difference becomes a note if one can undo
   it, a loss if the value is still usable, and otherwise an error. After an error, stages 2 to 4 try another way of
   writing, such as with aliases.
5. Append the notes as the annex, with the mark of `declared_secrets`, and check the size.
6. Report the `losses`.

Strings, integers, booleans, None and declared bytes need only the first two stages.

`Codec.load` reads the JSON as in stage 3, and applies the notes (`restoration`). If the type has changed since,
`ignored_fields` finds what it no longer reads.

`untyped` writes messages, answers and payloads, whose type only their receiver knows. Where it ignores a class's
serializers, `encrypted_fields` applies those that encrypt. `excerpts` applies them to values that are only shown.
"""
