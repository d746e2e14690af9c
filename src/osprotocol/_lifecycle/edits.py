"""Edits of an approval's payload: what approvers may change it to, and which version a vote is for.

With ``wait_for_approval(edit=...)``, an approver may approve a changed payload. The request keeps the original in
`RequestState.payload` and the edit in `RequestState.answer`, both as JSON text. Each edit is a new *revision*, and
discards the earlier votes, so that nobody approves what they have not seen. A *version* is the text
``REVISION:DIGEST``.

The file has two halves. The code that asks (`_runtime/operations/requests/approvals.py`, `_client/gates.py`) has the
Python type: it creates an `Editable`, stores its schema with the request, and reads the result with `approved`. The
functions have only the stored request: for a vote, `votes.py` calls `without_stale_fields`, `version_meant`, and then
`with_edit` if the payload differs. The keyword `FROM_TYPE` marks a stored schema that was made from a type.
"""

from collections.abc import Mapping
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle.commands import Vote
from osprotocol._lifecycle.notices import with_problem
from osprotocol._lifecycle.schema import FROM_TYPE, Strictness, problems_in, problems_of_schema, with_type_mark
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.attachments import adds_files, contents_of, file_of, link_of
from osprotocol._values.edits.computed_fields import without_stale_computed_fields
from osprotocol._values.edits.kept_classes import has_union_of_records, with_classes_of
from osprotocol._values.edits.revalidation import restore_untouched_fields
from osprotocol._values.edits.unchanged_parts import with_notes_of
from osprotocol._values.identity.content import canonical
from osprotocol._values.identity.copies import Copier
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.json import decode, encode
from osprotocol._values.json import digest as digest_of
from osprotocol._values.problems import Problems, find_problem
from osprotocol._values.schemas.reader import COMPUTED
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.substitution import replace_parts
from osprotocol._values.type_metadata import metadata_of
from osprotocol.documents import FILE, Link, contents_in
from osprotocol.errors import InvalidAnswerError, InvalidOptionError, InvalidValueError, LimitExceededError

# The names of the two arguments in error messages.
_EDIT = "wait_for_approval.edit"
_PAYLOAD = "payload of wait_for_approval"


class Editable:
    """The type or schema that an edited payload must fit, and the reader of such payloads.

    Args:
        edit: a type, a `TypeAdapter`, or a JSON Schema if there is no type.
        payload: JSON of the payload.
        original: the payload as the code passed it, before it became JSON; None if only the JSON is known.

    Attributes:
        schema: the JSON Schema of the payload.

    Raises:
        InvalidOptionError: there is no payload, or `edit` is not a valid JSON Schema.
        InvalidValueError: the payload does not fit.
    """

    __slots__ = ("_codec", "_contents", "_has_links", "_loaded_original", "_original", "_payload", "schema")

    def __init__(self, edit: Any, payload: str | None, original: Any = None) -> None:
        if payload is None:
            raise InvalidOptionError(_EDIT, "needs a payload, the value that approvers may change")
        is_schema = isinstance(edit, Mapping)
        self._contents = contents_of(payload)  # the contents of the files in the payload, which travel beside its JSON
        self._has_links = Link in classes_in(original)
        self._codec: Codec[Any] = Codec(Any if is_schema else edit, _PAYLOAD)
        self.schema: dict[str, Any] = dict(edit) if is_schema else self._codec.schema()
        if is_schema:
            _check_schema(self.schema)
        self._payload = payload
        self._loaded_original = self.load(payload)
        # Loading the JSON runs the validators a second time, so one that adds a tax would add it twice. To detect that,
        # treat the loaded value as an edit that touches nothing. If a field must be restored, keep a copy of the
        # original for `approved`; otherwise `_original` is None.
        restored = restore_untouched_fields(self._loaded_original, self._loaded_original, original)
        survives_reload = restored is self._loaded_original  # Nothing had to be restored.
        self._original = None if survives_reload else Copier().copy(original)

    @property
    def has_type(self) -> bool:
        """Whether a type reads the payload; otherwise there is only a schema."""
        return self._codec.annotation is not Any

    @property
    def is_validated_twice(self) -> bool:
        """Whether `load` changes a field that was already validated, so that `approved` returns something else."""
        return self._original is not None

    def approved(self, payload: str) -> Any:
        """Return an approved payload as `load` does, but with unedited fields exactly as the code passed them."""
        if self._original is None:
            return self.load(payload)
        is_as_asked = canonical(decode(payload)) == canonical(decode(self._payload))
        approved = self._loaded_original if is_as_asked else self.load(payload)
        return restore_untouched_fields(approved, self._loaded_original, self._original)

    @property
    def compared_schema(self) -> dict[str, Any]:
        """The form of the schema whose digest the journal records, for replay to compare."""
        return self._codec.shared_schema(with_extensions=False) if self.has_type else self.schema

    @property
    def stored_schema(self) -> dict[str, Any]:
        """The form of the schema that is stored with the request."""
        return with_type_mark(self.schema) if self.has_type else self.schema

    def load(self, payload: str) -> Any:
        """Return the JSON of a payload as a value of the type.

        Without a type, only the shape is checked against the schema; the whole schema was checked when the edit was
        made.

        Raises:
            InvalidValueError: the payload does not fit.
        """
        problems = () if self.has_type else problems_in(decode(payload), self.schema, Strictness.SHAPE)
        if problems:
            raise InvalidValueError(_PAYLOAD, problems)
        with contents_in(self._contents):
            value = self._codec.load(payload)
        if not (self._contents or self._has_links):
            return value
        # Pass each plain dict inside the value to `_as_document`.
        return replace_parts(value, lambda cls: cls is dict, self._as_document, _PAYLOAD)

    def _as_document(self, part: dict[str, Any], path: str) -> Any:
        """Return the file or link that a dict stands for, even if the type declares none; else the dict.

        `replace_parts` passes `path`, which is not needed here.
        """
        return file_of(part, self._contents) or (self._has_links and link_of(part)) or part


def _check_schema(schema: dict[str, Any]) -> None:
    """Raise `InvalidOptionError` for the first problem, if a schema is not plain JSON or cannot be enforced."""
    problem = find_problem(schema) or next(iter(problems_of_schema(schema)), None)
    if problem is not None:
        path, message = problem
        raise InvalidOptionError(_EDIT, f"is not a JSON Schema: {path} {message}")


def shown_digest(prompt: str, payload: str | None) -> str:
    """Return the SHA-256 of exactly what a person is shown: the prompt and the payload."""
    return digest_of(canonical({"prompt": prompt, "payload": decode(payload)}))


def payload_of(request: RequestState) -> str | None:
    """Return the payload that people are shown: an approver's edit if there is one, and otherwise the original."""
    return request.answer if is_changed(request) else request.payload


def is_changed(request: RequestState) -> bool:
    """Return whether a request is an approval whose payload has been edited."""
    return request.kind == "approval" and request.answer is not None


def without_stale_fields(request: RequestState, vote: Vote) -> Vote:
    """Return a vote without the stale values of computed fields in its edited payload.

    A computed field, such as a total, is out of date once the approver has changed the object that it belongs to.
    """
    # `vote.value` is the edited payload, if any. The keyword `COMPUTED` is searched for in the schema's text.
    if vote.value is None or request.schema is None or COMPUTED not in request.schema:
        return vote
    schema = decode(request.schema)
    if FROM_TYPE not in schema:
        return vote
    value = without_stale_computed_fields(decode(vote.value), decode(request.payload), schema)
    return vote._replace(value=encode(value) + metadata_of(vote.value))


def is_current_payload(request: RequestState, value: str) -> bool:
    """Return whether a JSON value equals the payload on which people are voting now."""
    return canonical(decode(value)) == canonical(decode(payload_of(request)))


def version_meant(request: RequestState, vote: Vote) -> str | None:
    """Return the version of the request that a vote is for; None if any version will do.

    `votes.py` rejects the vote as stale unless that version is the current one. The first case that applies counts:

    - The vote includes the current payload: None.
    - It has no payload and no version, and the request is edited: the original, so that nobody approves someone else's
      edit by accident.
    - Otherwise: `vote.seen`, the version that the voter was shown, which may be None.
    """
    if vote.value is not None and is_current_payload(request, vote.value):
        return None
    if vote.value is None and vote.seen is None and is_changed(request):
        return f"1:{shown_digest(request.prompt, request.payload)}"  # the original, which is revision 1
    return vote.seen


def with_edit(request: RequestState, value: str) -> RequestState:
    """Return the next revision of an approval, with `value` as its payload and no votes.

    An edited approval is never approved by its timeout.

    Raises:
        InvalidAnswerError: the value does not fit, or the approval allows no edits.
        LimitExceededError: the approval was edited too often.
    """
    if problems := _problems_of_edit(request, value):
        run_id, _, _ = request.id.rpartition("-")
        raise InvalidAnswerError(run_id, request.id, problems)
    limit = limits.CHANGES_PER_REQUEST
    if request.revision > limit:
        raise LimitExceededError(f"changes of request {request.id}", request.revision, "CHANGES_PER_REQUEST", limit)
    is_as_asked = canonical(decode(value)) == canonical(decode(request.payload))
    return request._replace(
        answer=None if is_as_asked else edited_text(payload_of(request), value, request.schema),
        digest=shown_digest(request.prompt, value),
        revision=request.revision + 1,
        responses="[]",
        auto_approve=False,
        # Remove the notice about why the request was asked again.
        message=with_problem(request.message, None),
    )


def _problems_of_edit(request: RequestState, value: str) -> Problems:
    """Return why the JSON `value` cannot replace an approval's payload, as (path, message) pairs; empty if it can."""
    if request.schema is None:
        return (("$", "cannot be changed; approve or reject it as it is"),)
    changed = decode(value)
    if changed is None:
        return (("$", "must not be null"),)
    problems = problems_in(changed, decode(request.schema))
    # Searching the text for the mark of a file first avoids a walk through most values.
    if FILE in value and adds_files(changed, decode(request.payload)):
        return (("$", "must not add or change a file; reject the request and ask for another one"),)
    return problems


def edited_text(before: str | None, after: str, schema: str | None) -> str:
    """Return the text to store for the edited JSON `after`, given the previous payload `before` and the stored schema.

    An approver sends plain JSON. So the type metadata of the previous payload, such as time zones and the classes of
    union members, is carried over wherever it still applies.
    """
    text = with_notes_of(before, after)
    if before is None or schema is None:
        return text
    root = decode(schema)
    is_type_with_union = FROM_TYPE in root and has_union_of_records(root)
    if not is_type_with_union:
        return text

    def fits(data: Any, part: Mapping[str, Any]) -> bool:
        # `part` is the schema of one member of a union. Its references need the definitions of the root.
        return not problems_in(data, with_type_mark({**part, "$defs": root.get("$defs", {})}))

    return with_classes_of(before, text, root, fits)


def without_edit(request: RequestState) -> RequestState:
    """Return an approval with its original payload, without any edit."""
    if not is_changed(request):
        return request
    return request._replace(answer=None, digest=shown_digest(request.prompt, request.payload))
