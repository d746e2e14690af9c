"""`osp run --each FILE`, which starts a run for each line of a file.

Each non-blank line is the JSON input of one run. All lines are validated before the first run starts. This process only
starts the runs; a worker executes them. `run.py` calls `start_each`.
"""

import re
from collections.abc import Sequence
from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._client.start_labels import with_caller_labels
from osprotocol._foundation import limits
from osprotocol._foundation.encodings import BYTE_ORDER_MARK
from osprotocol._foundation.platform import system
from osprotocol._starters import starting_for
from osprotocol._text.format import count
from osprotocol._values.parsing import parse
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, say, to_json, write
from osprotocol.cli.session import Session
from osprotocol.cli.sources import read_file, read_stdin
from osprotocol.errors import InvalidValueError, LimitExceededError
from osprotocol.protocol.http import RunIds
from osprotocol.workflow import Workflow

_MAX_FILE_BYTES = 4 * limits.VALUE_BYTES
_NON_BLANK_LINE = re.compile(rf"[^\s{BYTE_ORDER_MARK}][^\r\n]*")
"""Matches each non-blank line once. It is used to count the inputs before any of them is parsed."""


async def start_each(
    session: Session, workflow: Workflow[..., Any], file: str, words: Sequence[str], target: str
) -> ExitCode:
    """Start a run for each line of a file, and print the run ids.

    Args:
        session: the shared options of the command.
        workflow: the workflow, with the options of the command line applied.
        file: the path of the file, or ``-`` for standard input.
        words: the INPUT arguments of `osp run`, which are an error together with ``--each``.
        target: the TARGET argument, for the hint on how to start a worker.
    """
    if words:
        raise CommandError(f"--each reads the inputs from {file}; remove {words[0]!r}", "input")
    inputs = _read_inputs(workflow, file)
    async with session.connect(create=True) as client:
        # The inputs are already encoded, so this calls the engine directly. `with_caller_labels` adds the labels of the
        # `on_start` hooks.
        options = with_caller_labels(workflow, workflow.run_options)
        with starting_for(is_unnamed=False):
            run_ids = await engine_of(client).start_many(workflow, inputs, options)
    if session.json:
        write(to_json(RunIds(run_ids=tuple(run_ids))))
        return ExitCode.SUCCESS
    for run_id in run_ids:
        write(run_id)
    advice = "" if session.is_remote else f"; to execute them, start a worker: osp worker {system.quote(clean(target))}"
    say(f"{count(len(run_ids), 'run')} started{advice}")
    return ExitCode.SUCCESS


def _read_inputs(workflow: Workflow[..., Any], file: str) -> list[bytes]:
    """Parse each non-blank line of a file, and return the encoded inputs.

    Raises:
        InvalidValueError: a line is not a valid input. The error names the line.
    """
    text = (
        read_stdin(max_bytes=_MAX_FILE_BYTES) if file == "-" else read_file(file, "--each", max_bytes=_MAX_FILE_BYTES)
    )
    input_count = sum(1 for _ in _NON_BLANK_LINE.finditer(text))
    if input_count > limits.MANY_STARTS:
        raise LimitExceededError(f"inputs in {file}", input_count, "MANY_STARTS", limits.MANY_STARTS)
    inputs = []
    for number, line in enumerate(re.split(r"\r\n?|\n", text), 1):
        line = line.lstrip(BYTE_ORDER_MARK)  # Concatenated files can have a byte order mark at the start of any line.
        if not line.strip():
            continue
        line_name = f"line {number} of {'standard input' if file == '-' else file}"
        if len(line) > limits.VALUE_BYTES:
            raise LimitExceededError(line_name, len(line), "VALUE_BYTES", limits.VALUE_BYTES)
        try:
            inputs.append(workflow.parameters.dump_given(parse(line, line_name)))
        except InvalidValueError as error:
            # Each line is parsed alone, so a syntax error always says "line 1". Remove that, since `line_name` has the
            # real number.
            advice = "; --each needs one JSON value on each line"
            problems = tuple(
                (path, re.sub(r"at line 1 (column \d+)", rf"at \1{advice}", problem))
                for path, problem in error.problems
            )
            raise InvalidValueError(line_name, problems) from None
    return inputs
