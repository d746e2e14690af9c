"""The pages in `docs/http/`, made from the description of the API itself."""

import re
from typing import Any

from pydantic_core import to_json

from osprotocol.protocol._camel import to_camel
from osprotocol.server.app import api
from osprotocol.server.auth.permissions import GRANTS, Permission
from osprotocol.server.http.openapi import COMMON_ERRORS

_ATTRIBUTE = re.compile(r"^    ([a-z_, ]+): (.*(?:\n {8,}.*)*)", re.MULTILINE)
_HOST = "http://127.0.0.1:8321"
_ID = "1kdvdna00385gg99jp65"
_PATH_VALUES = {
    "run_id": _ID, "request_id": f"{_ID}-3", "worker_id": "w1", "token_id": "t1", "name": "publish", "key": _ID,
    "owner": "@finance",
}  # fmt: skip
_NAMES = {"/api/v1/users/": "ann", "/api/v1/webhooks/": "ci"}
_ADDRESSES = {"addresses": [{"channel": "mail", "to": "ann@example.org"}]}
_BODIES: dict[str, Any] = {
    "start_run": {"workflow": "publish", "input": "Tokyo"},
    "cancel_run": {"reason": "no longer needed"},
    "pause_run": {"reason": "lunch"},
    "fork_run": {"afterStep": "write_draft"},
    "put_gate": {"kind": "approval", "prompt": "Continue?"},
    "approve_request": {"reason": "looks right", "seen": "1:966530ff"},
    "reject_request": {"reason": "not yet"},
    "respond_to_request": {"value": "A title"},
    "delegate_request": {"to": "bob", "reason": "on a train"},
    "reassign_requests": {"from": "ann", "to": "bob", "reason": "left the company"},
    "approve_run": {"reason": "looks right"},
    "reject_run": {"reason": "not yet"},
    "respond_to_run": {"value": "A title"},
    "delegate_run": {"to": "bob"},
    "steer_many": {"action": "pause", "filter": {"workflow": "publish"}},
    "vote_many": {"action": "approve", "requests": [{"id": f"{_ID}-3"}]},
    "prune_runs": {"olderThan": "2026-01-31T00:00:00Z"},
    "go_away": {"until": "2027-01-07T00:00:00Z", "deputy": "bob"},
    "add_user": {"name": "ann", "roles": ["approver"], "groups": ["finance"]},
    "change_user": {"roles": ["viewer"]},
    "add_token": {"label": "deploy script"},
    "set_webhook": {"name": "ci", "url": "https://ci.example.org/hooks", "events": ["run.failed"]},
    "replay_webhook": {"since": "2026-01-31T00:00:00Z"},
    "set_my_reach": _ADDRESSES,
    "set_reach": _ADDRESSES,
}


def parts() -> dict[str, str]:
    """The Markdown of each resource's routes, and of the list of these pages, by the part's name."""
    pages: dict[str, list[str]] = {}
    for path, item in api().state.description()["paths"].items():
        for method, operation in item.items():
            pages.setdefault(operation["tags"][0], []).extend(_operation(method, path, operation))
    contents = "".join(f"- [{name.capitalize()}](http/{name}.md)\n" for name in pages)
    return {"http": contents} | {f"http_{name}": "\n".join(lines) for name, lines in pages.items()}


def shapes() -> dict[str, str]:
    """The Markdown of the fields of each body and response, by its schema's name. Only the site has these."""
    schemas = api().state.description()["components"]["schemas"]
    return {name: "\n".join(_shape(name, schema)) for name, schema in sorted(schemas.items())}


def _operation(method: str, path: str, operation: dict[str, Any]) -> list[str]:
    permission = Permission[operation["x-permission"].upper()]
    roles = [role.value for role in GRANTS if permission in GRANTS[role]]
    who = "anyone, even without a token" if permission is Permission.PUBLIC else ", ".join(roles)
    lines = [f"## `{method.upper()} {path}`", "", _text(operation["description"]), "", f"Roles: {who}.", ""]
    parameters = [one for one in operation.get("parameters", []) if one["in"] != "path"]
    if any(parameter["name"] == "Idempotency-Key" for parameter in parameters):
        lines += ["Accepts an [`Idempotency-Key`](../http-api.md#repeat-a-request-safely) header.", ""]
        parameters = [parameter for parameter in parameters if parameter["name"] != "Idempotency-Key"]
    if parameters:
        lines += ["| Parameter | | |", "|---|---|---|"]
        for one in parameters:
            place = "header" if one["in"] == "header" else "query"
            about = _text(one.get("description", ""))
            lines.append(f"| `{one['name']}` ({place}) | {_type(one['schema'])} | {_cell(about)} |")
        lines.append("")
    body = operation.get("requestBody")
    if body is not None:
        optional = "" if body["required"] else ", may be left out"
        lines += [f"Body: {_type(body['content']['application/json']['schema'])}{optional}.", ""]
    good, bad = [], []
    for status, answer in operation["responses"].items():
        kinds = answer.get("content", {})
        if "application/problem+json" in kinds:
            if answer["description"] in (*COMMON_ERRORS.values(), "`not-signed-in`", "`store`"):
                continue  # docs/http-api.md says them once
            bad.append(f"{status} ({answer['description']})")
        else:
            shapes = [f"`{kind}`" if kind.startswith("text/") else _type(one["schema"]) for kind, one in kinds.items()]
            good.append(f"{status} {' or '.join(shapes) or 'without a body'}")
    lines += [f"Responses: {'; '.join(good)}.", ""]
    if bad:
        lines += [f"Problems: {', '.join(bad)}.", ""]
    return [*lines, "```sh", *_curl(method, path, operation, permission), "```", ""]


def _curl(method: str, path: str, operation: dict[str, Any], permission: Permission) -> list[str]:
    for start, value in _NAMES.items():
        if path.startswith(start):
            path = path.replace("{name}", value)
    for name, value in _PATH_VALUES.items():
        path = path.replace(f"{{{name}}}", value)
    words = ["curl"]
    if method != "get":
        words.append(f"-X {method.upper()}")
    if permission is not Permission.PUBLIC:
        words.append('-H "Authorization: Bearer $OSP_TOKEN"')
    if "text/event-stream" in operation["responses"].get("200", {}).get("content", {}):
        words.append('-N -H "Accept: text/event-stream"')
    example = _BODIES.get(operation["operationId"])
    if example is not None:
        words.append(f"-H 'Content-Type: application/json' -d '{to_json(example).decode()}'")
    return [" ".join([*words, f"{_HOST}{path}"])]


def _shape(name: str, schema: dict[str, Any]) -> list[str]:
    text = schema.get("description", "")
    head = text.partition("Attributes:")[0].strip()
    lines = [f"## {_plain(name)}", "", _text(head), ""]
    if "enum" in schema:
        return [*lines, "One of " + ", ".join(f"`{value}`" for value in schema["enum"]) + ".", ""]
    told = {
        to_camel(one.strip().rstrip("_")): " ".join(found[2].split())
        for found in _ATTRIBUTE.finditer(text)
        for one in found[1].split(",")
    }
    fields = schema.get("properties", {})
    if not fields:
        return lines
    lines += ["| Field | | |", "|---|---|---|"]
    for field, inner in fields.items():
        required = " (required)" if field in schema.get("required", ()) else ""
        description = told.get(field, inner.get("description", ""))
        lines.append(f"| `{field}`{required} | {_type(inner)} | {_cell(_text(description))} |")
    return [*lines, ""]


def _type(schema: dict[str, Any]) -> str:
    if "$ref" in schema:
        return _plain(schema["$ref"].rpartition("/")[2])
    if "anyOf" in schema:
        kinds = dict.fromkeys(_type(one) for one in schema["anyOf"])
        return " or ".join(kinds)
    if "const" in schema or "enum" in schema:
        return ", ".join(f"`{value}`" for value in schema.get("enum", [schema.get("const")]))
    if schema.get("type") == "array":
        inner = schema.get("items") or (schema.get("prefixItems") or [{}])[0]
        return f"list of {_type(inner)}"
    found = {"string": "text", "integer": "whole number", "object": "object", "null": "null"}
    kind: str = found.get(schema.get("type", ""), schema.get("type", "any JSON"))
    if schema.get("format") == "date-time":
        kind = "instant"
    bounds = [f"at least {schema['minimum']}"] if "minimum" in schema else []
    bounds += [f"at most {schema['maximum']}"] if "maximum" in schema else []
    bounds += [f"at most {schema['maxLength']} characters"] if "maxLength" in schema else []
    default = schema.get("default")
    bounds += [f"default {to_json(default).decode()}"] if default not in (None, "", [], {}) else []
    return kind + (f" ({', '.join(bounds)})" if bounds else "")


def _plain(name: str) -> str:
    """``Page_Event_`` as people say it."""
    found = re.fullmatch(r"Page_(\w+)_", name)
    return f"Page of {found[1]}" if found else name


def _text(text: str) -> str:
    return " ".join(text.replace("``", "`").split())


def _cell(text: str) -> str:
    return text.replace("|", "\\|")
