"""What happens beyond every limit: an error, or what these words say."""

from __future__ import annotations

from typing import Final

from osprotocol import errors as e

_CUT = "It is shortened."
_DROPPED = "The log says that it is full and drops further lines, except those that say why an attempt failed."
_MISSED = "The oldest parts are dropped, and `part.missed` counts them."

BEYOND: Final[dict[str, type[e.OSProtocolError] | str]] = {
    "NAME_CHARACTERS": e.InvalidNameError,
    "ID_CHARACTERS": e.InvalidNameError,
    "IDEMPOTENCY_KEY_CHARACTERS": e.InvalidOptionError,
    "VALUE_BYTES": e.LimitExceededError,
    "ITERATOR_BYTES": e.LimitExceededError,
    "PAYLOAD_BYTES": e.LimitExceededError,
    "TEXT_CHARACTERS": e.LimitExceededError,
    "ERROR_CHARACTERS": _CUT,
    "TRACEBACK_CHARACTERS": _CUT,
    "MANY_STARTS": e.LimitExceededError,
    "BACKFILLED_RUNS": e.LimitExceededError,
    "JSON_DEPTH": e.InvalidValueError,
    "LABELS_PER_RUN": e.InvalidOptionError,
    "INHERITED_CHARACTERS": e.InvalidOptionError,
    "LABEL_VALUE_CHARACTERS": e.InvalidOptionError,
    "TITLE_CHARACTERS": _CUT,
    "CHECKPOINT_BYTES": e.LimitExceededError,
    "ARGUMENTS_BYTES": "Long texts, lists and objects are shortened, and end in `…`.",
    "LOG_LINES_PER_RUN": _DROPPED,
    "LOG_BYTES_PER_RUN": _DROPPED,
    "LOG_LINE_BYTES": _CUT,
    "LOG_LINES_IN_MEMORY": "`execution.read_logs()` has the older lines.",
    "PARTS_PER_STEP": _MISSED,
    "PART_BYTES_PER_STEP": _MISSED,
    "ENDED_PARTS_MS": "Later readers get a `gap`.",
    "ENDED_PART_BYTES": "The oldest are deleted early.",
    "KEPT_STREAM_BYTES": "The oldest parts are dropped, and the stream has a `gap` in their place.",
    "EVENTS_PER_RUN": "The run stops and asks for attention. The log warns at 80 %.",
    "EARLIER_EVENTS_PER_RUN": "The oldest are deleted, except the first event of the run.",
    "CHILD_DEPTH": e.LimitExceededError,
    "BRANCHES_PER_GATHER": e.LimitExceededError,
    "APPROVERS_PER_REQUEST": e.InvalidOptionError,
    "GROUPS_PER_PERSON": e.InvalidOptionError,
    "DEVICES_PER_PERSON": e.InvalidOptionError,
    "ADDRESSES_PER_PERSON": e.InvalidOptionError,
    "OPEN_REQUESTS_PER_RUN": e.LimitExceededError,
    "SPENT_USD": e.InvalidOptionError,
    "SPENT_TOKENS": e.InvalidOptionError,
    "CHANGES_PER_REQUEST": e.LimitExceededError,
    "URL_CHARACTERS": e.LimitExceededError,
    "SEARCH_CHARACTERS": e.InvalidOptionError,
    "NUMBER": "The server answers `invalid-value`.",
    "PAGE_SIZE": e.InvalidOptionError,
    "PAGE_SIZE_DEFAULT": "`limit=` asks for more.",
    "FAILURES": "Only the last ones are sorted. `start` says since when.",
    "DEATHS_BEFORE_POISON": "The run asks for attention.",
    "DURATION_MS": e.InvalidOptionError,
    "BEFORE_CANCEL_MS": "The run is cancelled.",
    "SHUTDOWN_GRACE_MS": "The step is interrupted, and starts again when a worker picks up the run.",
    "ABANDONED_THREADS": "The worker takes no runs and begins no sync steps until enough of them have ended.",
    "DJANGO_STEP_THREADS": "Further steps wait, and their timeout has not begun.",
    "LINGER_MS": "The run is parked.",
    "LINGERING_RUNS": "The run that has waited longest is parked.",
    "WARM_RUNS": "The oldest copy is dropped, and its run is replayed when it wakes.",
    "WARM_BYTES": "The oldest copies are dropped.",
    "WARM_MS": "The copy is dropped.",
    "BLOCKED_LOOP_MS": "The log of the process has a warning.",
    "SILENT_WORKER_MS": "`osp doctor`, Today and the metrics show the worker as blocked.",
    "STALLED_WORKER_MS": "`/healthz` of `osp worker --health` answers 503.",
    "IDLE_HEARTBEAT_MS": "The worker writes the next one.",
    "REHEARSAL_MS": "`osp check` reports the run.",
}
"""By the names in `limits`, in its order."""
