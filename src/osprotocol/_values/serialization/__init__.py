"""Converts user values to JSON and back, and checks each value by reading it again before it is stored.

A replay gets the stored value instead of the original, so any difference between the two could change what a run does.
What JSON cannot express, such as the name of a time zone, is recorded in *notes*, which are appended to the JSON as its
type metadata.

`Codec.dump` writes a value of a declared type in these stages:

1. Validate the value against its `compiled_type`. Iterators are read, and `substitution` replaces the parts that
   pydantic cannot write.
2. Write the JSON. If that fails, `write_errors` finds the part to blame.
3. Read the JSON back. `provenance` records which classes were written, so that `DeclaredClasses` can pick the right
   member of a union.
4. Compare the two values (`roundtrip`, or `bulk_roundtrip` for long lists). A difference becomes a note if a note can
   undo it, a *loss* if the value is still usable, and otherwise an error. After an error, stages 2 to 4 are repeated
   with other options, such as writing by alias.
5. Append the notes, including one that locates the `declared_secrets`, and check the size.
6. Report the `losses`.

Strings, integers, booleans, None and declared bytes need only the first two stages.

`Codec.load` reads the JSON as in stage 3, and applies the notes (`restoration`). If the type has changed since the
value was stored, `ignored_fields` finds the stored fields that it no longer reads.

`untyped` writes messages, answers and payloads, whose type only their receiver knows. Where it bypasses a class's
serializers, `encrypted_fields` still applies those that encrypt. `excerpts` applies serializers to values that are only
shown to people.
"""
