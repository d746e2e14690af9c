"""Detects a stored value that still passes validation after a deploy, but would be read with another meaning.

Validation does not notice two kinds of change:

    change                               what would happen                        what happens instead
    ``Cat | Dog`` loses ``Dog``          a stored dog is read as a similar cat    the run stops with a mismatch
    a field with a default is renamed    the default replaces the stored value    the run stops, until a person accepts

Both are found through the value's *provenance*, a part of its type metadata that names the classes that the value had,
and has a checksum of the type that wrote it. A rename is *proven* if the ignored key is known to have been a field.
Otherwise it only causes a warning. `check_type_change` is called after a stored input, result, answer or message is
loaded.
"""

from typing import Any

from osprotocol._runtime.calls.compare import AcceptAs, Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.events import ACCEPTED_RENAME
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.ignored_fields import SuspectedRename, renamed_fields, renamed_keys
from osprotocol._values.serialization.provenance import Provenance, provenance_of


def check_type_change(
    attempt: Attempt, key: str, codec: Codec[Any], data: str | bytes, value: Any, receiver: Provenance | None = None
) -> None:
    """Stop the run if a stored value has changed its meaning under its current type.

    A rename that is only suspected causes a warning instead.

    Args:
        attempt: the attempt that has loaded the value.
        key: the position of the value, or `INPUT_KEY`, for the report of a mismatch.
        codec: the current type.
        data: the stored JSON.
        value: what `codec` has loaded from `data`.
        receiver: for an answer or a message, the provenance with the facts of the type that first received it. That
            type is compared with the current one, and not the sender's.

    Raises:
        Unwind: a union has lost the value's class, or a field was renamed and nobody has accepted that.
    """
    declared = codec.prepare().declared_classes
    provenance = receiver or provenance_of(data)
    # The type has the same classes and fields as when the value was written.
    if provenance.checksum == declared.checksum:
        return
    # Classes compete if they are members of one union that may read the same JSON. Without such classes, none can be
    # read as another. An empty checksum means that the value was written without a known type.
    may_confuse_members = provenance.checksum and (provenance.competing_classes or declared.competing_classes)
    if may_confuse_members:
        # `tag` returns the stored classes that a union no longer has. Its changes to the decoded copy are not needed.
        removed_classes = declared.tag(decode(data), provenance)
        for class_name in removed_classes:
            # Ignore a class that only the sender had, and that the receiving type never declared.
            if receiver is None or class_name in provenance.keys_by_class:
                attempt.stop_for_mismatch(_removed_class_difference(key, codec.what, class_name))
                raise Unwind
    for rename in renamed_fields(codec, data, value, provenance, is_received=receiver is not None):
        difference = _rename_difference(key, codec.what, rename)
        if not rename.is_proven:
            attempt.claim.warn_once(f"{difference.text}. {difference.remedy}")
        # `accepts.renames` has the renames that a person has already accepted for this run.
        elif difference.accept not in attempt.history.accepts.renames:
            attempt.stop_for_mismatch(difference)
            raise Unwind


def warn_of_renamed_keys(attempt: Attempt, key: str, codec: Codec[Any], data: str | bytes, value: Any) -> None:
    """Warn if a TypedDict in a result ignores a stored key and lacks an optional one, which suggests a rename.

    The arguments are those of `check_type_change`.
    """
    for rename in renamed_keys(codec, data, value):
        difference = _rename_difference(key, codec.what, rename, "be missing")
        attempt.claim.warn_once(f"{difference.text}. {difference.remedy}")


def _removed_class_difference(key: str, what: str, class_name: str) -> Difference:
    """Describe a stored instance of a class that its union no longer has. `what` names the stored value."""
    text = f"The stored {what} has a {class_name}, which its type no longer names"
    remedy = f"Keep a class {class_name} in the union; if you renamed it, add: class {class_name}(NewName): pass"
    # The arguments are the position, what the journal has, what the code has, both in a sentence, and further data.
    return Difference(key, f"a {class_name}", f"a type without {class_name}", text, {}, remedy=remedy)


def _rename_difference(key: str, what: str, rename: SuspectedRename, effect: str = "take its default") -> Difference:
    """Describe a suspected rename, with the alias declaration that would fix it.

    `what` names the stored value, and `effect` completes the sentence "the new field would ...".
    """
    old_names, new_names = ", ".join(rename.unread_keys), ", ".join(rename.keys_by_defaulted_field)
    is_unambiguous = len(rename.unread_keys) == len(rename.keys_by_defaulted_field) == 1
    former_name = rename.unread_keys[0] if is_unambiguous else "ITS OLD NAME"
    declarations = "; ".join(
        f"{name}: Annotated[..., Field(validation_alias=AliasChoices({', '.join(map(encode, [*keys, former_name]))}))]"
        for name, keys in rename.keys_by_defaulted_field.items()
    )
    text = f"The stored {what} has {old_names}, which {rename.owner} no longer reads, and {new_names} would {effect}"
    remedy = f"If you renamed a field of {rename.owner}, declare it as {declarations}"
    recorded_text, current_text = f"a {rename.owner} with {old_names}", f"a {rename.owner} with {new_names}"
    problems = [
        {"path": f"{rename.path}.{name}", "message": "is not a field of its type"} for name in rename.unread_keys
    ]
    # This is what the answer ``accept`` stores. It depends on the two texts, so rewording them voids stored accepts.
    accept = AcceptAs(ACCEPTED_RENAME, digest(f"{recorded_text} {current_text}".encode()))
    return Difference(key, recorded_text, current_text, text, {"problems": problems}, accept, remedy=remedy)
