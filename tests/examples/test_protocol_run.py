"""The protocol's usage example runs without a terminal."""

import re

from tests.docs.blocks import output_of_python
from tests.examples.loading import EXAMPLES


def test_it_shows_the_usage_example_and_each_method_of_an_execution(tmp_path):
    output = output_of_python(str(EXAMPLES / "protocol_run.py"), folder=tmp_path)
    # The progress is read while the run executes.
    rest, progress_lines = re.subn(r"Progress: (0/0|[123]/3)\n", "", output)
    assert progress_lines == 1
    assert rest.splitlines() == [
        "Status: pending",
        "Status: in-progress",
        "Status: completed",
        "Result: Summary, Figures, Outlook (3/3)",
        "Paused: awaiting",
        "Resumed: in-progress",
        "Approved: True (still useful)",
        "Input: 2",
        "Cancelled: no longer needed",
    ]
