"""Files as editors and shells save them, and values as people type them."""

import codecs
import io
import sys
from datetime import UTC, datetime, timedelta

import pytest

from osprotocol._http.address import find_token
from osprotocol.cli.exits import CommandError
from osprotocol.cli.sources import read_source, read_stdin_line
from osprotocol.cli.values import (
    parse_duration,
    parse_end_time,
    parse_input,
    parse_past_time,
    parse_start_time,
    parse_value,
)
from osprotocol.errors import InvalidOptionError, InvalidValueError

TOPIC = {"type": "object", "properties": {"topic": {"type": "string"}}, "required": ["topic"]}


def pipe(monkeypatch, data):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data), encoding="utf-8"))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_file_standard_input_and_a_secret_may_have_a_byte_order_mark(encoding, tmp_path, monkeypatch):
    data = '{"topic": "Zoë 上"}\r\n'.encode(encoding)
    (tmp_path / "in.json").write_bytes(data)
    pipe(monkeypatch, data)
    assert [parse_input([word], TOPIC, "input") for word in (f"@{tmp_path}/in.json", "-")] == [{"topic": "Zoë 上"}] * 2
    pipe(monkeypatch, "a上b\r\nmore\r\n".encode(encoding))
    assert read_stdin_line() == "a上b"
    (tmp_path / "token").write_bytes("osp_abc\r\n".encode(encoding))
    monkeypatch.setenv("OSP_TOKEN_FILE", str(tmp_path / "token"))
    assert find_token(None).secret == "osp_abc"


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_wide_text_is_rejected_with_how_to_save_it(encoding, monkeypatch):
    pipe(monkeypatch, "Tokyo\n".encode(encoding))
    with pytest.raises(InvalidOptionError, match="line 1 is not UTF-8 text; save it as UTF-8"):
        read_source("-")


def test_a_file_in_another_encoding_is_rejected_with_its_line(tmp_path):
    (tmp_path / "in.txt").write_bytes("one\nZoë".encode("cp1252"))
    with pytest.raises(CommandError, match="line 2 is not UTF-8 text; save it as UTF-8"):
        read_source(f"@{tmp_path}/in.txt")


@pytest.mark.parametrize("word", ["@{}", "topic=@{}"])
@pytest.mark.parametrize("text", ['{\n"topic": "Tokyo",}', "\n{'topic': 1}", "\nTokyo"])
def test_a_broken_json_file_is_an_error_with_line_and_column(word, text, tmp_path):
    (tmp_path / "in.JSON").write_text(text)
    with pytest.raises(InvalidValueError, match=r"in\.JSON.* at line 2 column \d+"):
        parse_input([word.format(tmp_path / "in.JSON")], TOPIC, "input")


@pytest.mark.parametrize("text", ['{"subject": 1}', "[1, 2]", '{"topics": ["a", "b"]}'])
def test_a_json_file_that_names_no_argument_is_text_with_a_note(text, tmp_path, capsys):
    (tmp_path / "in.json").write_text(f"{text}\n")
    assert parse_input([f"@{tmp_path}/in.json"], TOPIC, "input") == {"topic": text}
    assert "has no field 'topic'" in capsys.readouterr().err


def test_a_json_file_with_a_misspelt_name_is_text_only_for_a_named_argument(tmp_path):
    (tmp_path / "in.json").write_text('{"topik": "a"}\n')
    assert parse_input([f"topic=@{tmp_path}/in.json"], TOPIC, "input") == {"topic": '{"topik": "a"}'}
    with pytest.raises(CommandError, match="to pass the file as text, use topic=@"):
        parse_input([f"@{tmp_path}/in.json"], TOPIC, "input")


@pytest.mark.parametrize("word", ['{"Topic": "Tokyo"}', '{"topic": "Tokyo",}'])
def test_arguments_that_are_slightly_off_do_not_become_the_text(osp, word):
    assert osp("run", "flow.py:publish", word, "--detach").code == 2


def test_answers_and_lines_of_inputs_may_have_byte_order_marks(osp, folder):
    (folder / "answers.json").write_text('["approve",\r\n"Title"]', encoding="utf-8-sig")
    (folder / "each.jsonl").write_bytes((codecs.BOM_UTF8 + b'{"word": "a"}\r\n') * 2)
    assert osp("run", "flow.py:publish", "Tokyo", "--answers", "answers.json", "--no-wait").code == 0
    assert len(osp("run", "flow.py:echo", "--each", "each.jsonl").out.split()) == 2


@pytest.mark.parametrize("name", ["answers.json", "answers.txt"])
def test_a_broken_list_of_answers_is_not_read_as_lines(osp, folder, name):
    (folder / name).write_text('\n[\n"approve",\n]')
    assert "at line 4 column 1" in osp("run", "flow.py:publish", "Tokyo", "--answers", name).err


@pytest.mark.parametrize(
    "text", ["2H", "120min", "1h 60m", "1H60M", "PT2H", "pt120m", "2 hours", "1,5h 30 Min", "7200"]
)
def test_a_duration_has_many_spellings(text):
    assert parse_duration(text, "--timeout") == timedelta(hours=2)
    assert parse_value(text, {"type": "string", "format": "duration"}, "input") == "PT2H"


def test_eight_digits_that_form_a_date_are_that_date():
    assert parse_past_time("20261226", "--since") == datetime(2026, 12, 26, tzinfo=UTC)
    assert (
        parse_start_time("20310105", "--at")
        == parse_end_time("20310105", "--until")
        == datetime(2031, 1, 5).astimezone()
    )
    for kind in ("date", "date-time"):
        assert parse_value("20310105", {"type": "string", "format": kind}, "input") == "2031-01-05"


@pytest.mark.parametrize("text", ["0900", "31536000", "20311305"])
def test_other_bare_numbers_are_seconds(text):
    assert parse_start_time(text, "--at") == timedelta(seconds=int(text))


@pytest.mark.parametrize("text", ["2031-01-05t08:00z", "2031-01-05 08:00 utc", "5 Jan 2031 9:00 europe/berlin"])
def test_an_instant_may_name_its_zone_in_any_case(text):
    assert parse_start_time(text, "--at") == datetime(2031, 1, 5, 8, tzinfo=UTC)


def test_a_status_and_an_id_may_be_in_any_case(osp, waiting):
    assert [run["id"] for run in osp("list", "-s", "Awaiting", "--json").lines] == [waiting]
    assert osp("approve", waiting.upper()).code == 0


@pytest.mark.parametrize("line", ["from ..models import NAME", "from shop.models import NAME"])
def test_a_file_in_a_package_is_a_target(osp, folder, line):
    (folder / "src/shop/jobs").mkdir(parents=True)
    for name, text in {"__init__": "", "jobs/__init__": "", "models": "NAME = 'tea'"}.items():
        (folder / f"src/shop/{name}.py").write_text(text)
    code = f"{line}\nimport osprotocol\n@osprotocol.task\ndef job() -> str:\n    return NAME\n"
    (folder / "src/shop/jobs/daily.py").write_text(code)
    assert "shop" not in sys.modules
    assert osp("run", "src/shop/jobs/daily.py", "--quiet").out == "tea\n"


def test_roles_and_schemes_may_have_any_letter_case(osp, monkeypatch):
    assert osp("user", "add", "ann", "--role", "Approver").out == "ann is approver\n"
    pipe(monkeypatch, b"secret\n")
    assert osp("receiver", "add", "hub", "--scheme", "GitHub", "--key", "a", "--json").lines[0]["scheme"] == "github"
