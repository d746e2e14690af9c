"""Options of `osp serve` and `osp worker` from OSP_ variables."""

from functools import cache

import pytest
from typer.main import get_command

from osprotocol.cli.app import load
from osprotocol.cli.environment import options_by_variable


@cache
def command_of(name):
    return get_command(load()).commands[name]


def parsed(name, *words):
    return command_of(name).make_context(name, list(words)).params


@pytest.mark.parametrize("name", ["serve", "worker"])
def test_every_option_takes_the_value_of_its_variable(name, monkeypatch):
    command = command_of(name)
    options = {one.opts[0] for one in command.params if one.param_type_name == "option"}
    assert {one.opts[0] for one in options_by_variable(command).values()} == options - {"--db", "--env-file"}
    for variable, option in options_by_variable(command).items():
        value = {"--log-format": "json"}.get(option.opts[0], "7")
        typed = parsed(name, option.opts[0], *([] if option.is_flag else [value]))
        with monkeypatch.context() as patched:
            patched.setenv(variable, "true" if option.is_flag else value)
            assert parsed(name) == typed != {}, variable
        assert parsed(name) != typed, variable


def test_the_command_line_takes_precedence(monkeypatch):
    monkeypatch.setenv("OSP_PORT", "1")
    monkeypatch.setenv("OSP_ALLOW_HOST", "a")
    found = parsed("serve", "--port", "2", "--allow-host", "b")
    assert (found["port"], list(found["allow_host"])) == (2, ["b"])


@pytest.mark.parametrize("value", ["0", "false", "no", "OFF", "", " "])
def test_a_flag_can_be_switched_off(monkeypatch, value):
    monkeypatch.setenv("OSP_ALLOW_SELF_APPROVAL", value)
    assert parsed("serve")["allow_self_approval"] is False


@pytest.mark.parametrize(
    ("value", "items"),
    [
        ("admin=Site Admins, viewer", ["admin=Site Admins", "viewer"]),
        ("admin=cn=ops,dc=example\nviewer", ["admin=cn=ops,dc=example", "viewer"]),
        ("admin=cn=ops,dc=example\n", ["admin=cn=ops,dc=example"]),
    ],
)
def test_a_repeatable_option_is_split_at_line_breaks_or_else_commas(monkeypatch, value, items):
    monkeypatch.setenv("OSP_SSO_ROLE", value)
    assert list(parsed("serve")["sso_role"]) == items


def test_the_variable_that_kubernetes_sets_for_a_service_called_osp_is_no_port(monkeypatch):
    monkeypatch.setenv("OSP_PORT", "tcp://10.96.0.12:8321")
    assert parsed("serve")["port"] == 8321


@pytest.mark.parametrize(
    ("name", "variable"),
    [
        ("serve", "OSP_PORT"),
        ("serve", "OSP_ACCESS_LOG"),
        ("serve", "OSP_KEEP"),
        ("serve", "OSP_PROXY_GROUPS"),
        ("worker", "OSP_CONCURRENCY"),
        ("worker", "OSP_GRACE"),
        ("worker", "OSP_HEALTH"),
        ("worker", "OSP_QUEUE"),
    ],
)
def test_an_error_names_the_variable(osp, monkeypatch, name, variable):
    monkeypatch.setenv(variable, "not valid!")
    said = osp(name, "flow.py")
    assert (said.code, f"is set by {variable}" in said.err) == (2, True), said.err


def test_other_commands_ignore_the_variables(osp, monkeypatch):
    monkeypatch.setenv("OSP_QUEUE", "wrong")
    assert osp("run", "flow.py:echo").code == 0
