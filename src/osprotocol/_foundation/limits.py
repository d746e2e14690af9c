"""Every limit of the system, in one place, so that an error can name the limit that was exceeded.

Sizes are in bytes of UTF-8 encoded JSON or text, durations are in milliseconds, and counts are plain numbers.

Users see these constants: errors quote their names, and `docs/limits.md` lists each with its docstring, which says what
the limit applies to. A new limit also needs an entry in `tests/protocol/limit_samples.py`, in the same order, that says
what happens beyond it.
"""

from typing import Final

NAME_CHARACTERS: Final = 128
"""The name of a workflow, step, label or person."""
ID_CHARACTERS: Final = 128
"""The id of a run or request in a call."""
IDEMPOTENCY_KEY_CHARACTERS: Final = 256
"""The idempotency key of a run, a message or an HTTP request; the key of a limit."""
VALUE_BYTES: Final = 64 * 1_048_576
"""An input, a result, an answer or a message, as JSON."""
ITERATOR_BYTES: Final = 128 * 1_048_576
"""Memory for the items of the iterators in one value, if those items cannot be compressed."""
PAYLOAD_BYTES: Final = 1_048_576
"""The payload of a request, an answer to an attention request or the input of a schedule, as JSON."""
TEXT_CHARACTERS: Final = 16_384
"""A prompt or a reason. A progress message is shortened to it."""
ERROR_CHARACTERS: Final = 500
"""The line in which an error says what happened."""
TRACEBACK_CHARACTERS: Final = 8_192
"""The traceback of what ended a step or a run."""
MANY_STARTS: Final = 10_000
"""Inputs of one `client.start_many`."""
BACKFILLED_RUNS: Final = 1_000
"""Runs of one `schedule.backfill`."""
JSON_DEPTH: Final = 64
"""Nested lists and objects in a JSON value."""
LABELS_PER_RUN: Final = 64
"""Labels of a run."""
INHERITED_CHARACTERS: Final = 512
"""The names of the labels that a run passes on, together."""
LABEL_VALUE_CHARACTERS: Final = 256
"""The value of a label."""
TITLE_CHARACTERS: Final = 120
"""The title of a run or step."""
CHECKPOINT_BYTES: Final = 65_536
"""The checkpoint of a step, as JSON."""
ARGUMENTS_BYTES: Final = 4_096
"""The arguments of a failed step in its event, as JSON."""
LOG_LINES_PER_RUN: Final = 10_000
"""Lines in the log of a run."""
LOG_BYTES_PER_RUN: Final = 10 * 1_048_576
"""The log of a run."""
LOG_LINE_BYTES: Final = 16_384
"""One line of a log."""
LOG_LINES_IN_MEMORY: Final = 200
"""Lines of `execution.logs`."""
PARTS_PER_STEP: Final = 10_000
"""Parts of a running step that are kept for readers of `execution.parts()`."""
PART_BYTES_PER_STEP: Final = 1_048_576
"""These parts together, as JSON."""
ENDED_PARTS_MS: Final = 60_000
"""How long parts outlast their step."""
ENDED_PART_BYTES: Final = 64 * 1_048_576
"""These parts together, for each worker, as they are stored."""
KEPT_STREAM_BYTES: Final = 10 * 1_048_576
"""The parts that a run with `keep_stream=True` keeps, as they are stored."""
EVENTS_PER_RUN: Final = 50_000
"""Events in the journal of a run, or of its current chapter. A child run counts as three, however often it waits."""
EARLIER_EVENTS_PER_RUN: Final = 50_000
"""Events from before the current chapter that a run keeps."""
CHILD_DEPTH: Final = 16
"""Child runs of child runs."""
BRANCHES_PER_GATHER: Final = 10_000
"""Operations of one `ctx.gather`, or items of one `ctx.map`."""
APPROVERS_PER_REQUEST: Final = 100
"""Names of people who may answer a request."""
GROUPS_PER_PERSON: Final = 1_000
"""Groups of a user of a server."""
DEVICES_PER_PERSON: Final = 10
"""Browsers on which a user of a server sees notifications."""
ADDRESSES_PER_PERSON: Final = 20
"""Addresses for notifications of a user or a group."""
OPEN_REQUESTS_PER_RUN: Final = 1_000
"""Requests of a run that are open at the same time."""
SPENT_USD: Final = 1_000_000
"""US dollars in a budget, or in one `current_step().spend`."""
SPENT_TOKENS: Final = 10**12
"""Tokens in a budget, or in one `current_step().spend`."""
CHANGES_PER_REQUEST: Final = 100
"""Changes that approvers make to the payload of a request."""
URL_CHARACTERS: Final = 2_000
"""The URL of a webhook."""
SEARCH_CHARACTERS: Final = 1_000
"""The text of a search."""
NUMBER: Final = 2**53
"""The number of an event, log line or audit record in a call: every JSON reader keeps it exactly."""
PAGE_SIZE: Final = 200
"""Items of one page."""
PAGE_SIZE_DEFAULT: Final = 50
"""Items of a page whose size is not given."""
FAILURES: Final = 5_000
"""Failed runs that `client.failures` sorts by reason."""
DEATHS_BEFORE_POISON: Final = 3
"""Workers in a row that die while they execute a run, without progress between."""
DURATION_MS: Final = 10 * 365 * 86_400_000
"""A timeout, delay or sleep."""
BEFORE_CANCEL_MS: Final = 5_000
"""The time that `before_cancel` has to veto."""
SHUTDOWN_GRACE_MS: Final = 5_000
"""The time that running steps have when a worker stops; `--grace` or `connect(grace=...)` changes it."""
ABANDONED_THREADS: Final = 500
"""Threads of a worker that still execute a step which timed out or was cancelled."""
DJANGO_STEP_THREADS: Final = 10
"""Sync steps that a worker executes at once where Django has a database; the setting `OSP_THREADS` changes it."""
LINGER_MS: Final = 1_000
"""The time that a worker holds a waiting run."""
LINGERING_RUNS: Final = 200
"""Waiting runs that a worker holds."""
WARM_RUNS: Final = 1_000
"""Parked runs that a worker keeps a copy of in memory, to avoid a replay."""
WARM_BYTES: Final = 256 * 1_048_576
"""These copies together: their values as JSON, 1 KiB for each event and 8 KiB for each waiting branch."""
WARM_MS: Final = 3_600_000
"""The time that a worker keeps the copy of a parked run."""
BLOCKED_LOOP_MS: Final = 1_000
"""The time that a step may block the event loop."""
SILENT_WORKER_MS: Final = 10_000
"""The time that the event loop of a worker may be blocked while it holds runs, or after a heartbeat was due."""
STALLED_WORKER_MS: Final = 60_000
"""The time for which the event loop of a worker may be blocked before its liveness probe fails."""
IDLE_HEARTBEAT_MS: Final = 30_000
"""The time between two heartbeats of a worker that holds no runs."""
REHEARSAL_MS: Final = 10_000
"""The time that `osp check` waits for code that awaits something other than ``ctx``."""
