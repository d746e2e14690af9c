"""The log above the progress bar."""

from datetime import UTC, datetime

from osprotocol import LogLine
from osprotocol._terminal.display import BarDisplay


def test_items_that_fail_in_the_same_place_share_one_traceback(capsys):
    bar = BarDisplay()
    for number, place in enumerate((7, 7, 9)):
        traceback = f'Traceback:\n  File "load.py", line {place}, in parse\nValueError: {number}'
        fields = {"traceback": traceback}
        bar.log(LogLine(number=number, at=datetime.now(UTC), level="warning", message=f"item {number}", fields=fields))
    shown = capsys.readouterr().err
    assert [(f"item {n}" in shown, f"ValueError: {n}" in shown) for n in range(3)] == [
        (True, True),
        (True, False),
        (True, True),
    ]
