"""Records the surface of a release, and finds what today's code has lost of it.

A release stores only how its surface differs from the release before: new and changed entries in ``surface.jsonl``,
and the names of the entries that it no longer has in ``surface-removed.jsonl``.
"""

import importlib
import inspect
import json
import subprocess
import sys
import warnings
from functools import cache, partial
from pathlib import Path

from osprotocol import Context, CurrentStep
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.operations.context import EmbeddedContext
from tests.releases import describe
from tests.releases.catalog import RECORDED, RELEASES, environment_of, read_recorded

FRAMEWORK_MODULES = tuple(
    f"osprotocol.agents.{name}" for name in ("claude", "langchain", "langgraph", "openai", "pydantic_ai")
)
_CHANGED, _REMOVED = "surface.jsonl", "surface-removed.jsonl"
_IMPLEMENTATIONS = {Context: EmbeddedContext, CurrentStep: RunningStep}
_members_of = cache(describe.members_of)


def record(checkout: Path, folder: Path) -> None:
    """Write the surface of a checkout into the folder of its release, one entry on each line."""
    command = [sys.executable, "-P", describe.__file__, checkout]
    write(json.loads(subprocess.check_output(command, env=environment_of(checkout))), folder)


def write(entries_by_part: dict[str, dict], folder: Path) -> None:
    """Write how a surface differs from that of the release before the one that `folder` is named after."""
    earlier = RELEASES[: RELEASES.index(folder.name)] if folder.name in RELEASES else RELEASES
    before = _entries_after(earlier)
    after = {(part, name): entries[name] for part, entries in entries_by_part.items() for name in sorted(entries)}
    changed = [[*key, details] for key, details in after.items() if key not in before or before[key] != details]
    for name, rows in ((_CHANGED, changed), (_REMOVED, sorted(before.keys() - after.keys()))):
        (folder / name).write_text("".join(f"{json.dumps(row)}\n" for row in rows), encoding="utf-8")


def recorded(release, part):
    """Return one part of a release's whole surface, as the details of each name, in the order of the names."""
    entries = _entries_after(RELEASES[: RELEASES.index(release) + 1])
    return {name: entries[kind, name] for kind, name in sorted(entries) if kind == part}


def _entries_after(releases):
    """Apply the differences of these releases in order, and return the details by part and name."""
    entries = {}
    for release in releases:
        entries |= {(part, name): details for part, name, details in _rows(release, _CHANGED)}
        for part, name in _rows(release, _REMOVED):
            del entries[part, name]
    return entries


def _rows(release, file):
    return map(json.loads, read_recorded(RECORDED / release / file).splitlines())


def breaks(old, new):
    """What is gone or stricter among commands, routes or the package's names, as {entry: reason}."""
    found = dict.fromkeys(old.keys() - new.keys(), "is gone")
    for name, today in new.items():
        before = old.get(name, {})
        if today.get("required") and not before.get("required") and name.rpartition(" ")[0] in old:
            found[name] = "is now required"
        elif before and before.get("flag") != today.get("flag"):
            found[name] = "changed between a flag and an option with a value"
        elif lost := {*before.get("types", ())} - {*today.get("types", ())}:
            found[name] = f"can no longer be {sorted(lost)}"
    return found


def python_breaks(old):
    """The same for Python names. They are looked up as a program does, so a name may move or be lazy."""
    found, gone = {}, ()
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        for name, details in old.items():
            if name.startswith(gone):
                continue
            try:
                forms = _look_up(name)
            except ImportError, AttributeError:
                found[name], gone = "is gone", (*gone, f"{name}.", f"{name}:")
            else:
                found |= {name + part: reason for part, reason in differences(details, *forms)}
    return found


def _look_up(name):
    """What has the name, then whatever else takes its calls."""
    module, _, path = name.partition(":")
    top, _, member = path.partition(".")
    owner = importlib.import_module(module)
    value = getattr(owner, top) if top else owner
    if not member:
        return [value]
    if member not in _members_of(value) and not hasattr(value, member):
        raise AttributeError(name)
    return [inspect.getattr_static(kind, member, None) for kind in (value, _IMPLEMENTATIONS.get(value, value))]


def differences(before, value, *others):
    """Yield each way in which a function or class serves its old callers no longer, as (part, reason)."""
    today = describe.details_of(value) if before else {}
    if before.get("code") != today.get("code") or {*before.get("bases", ())} - {*today.get("bases", ())}:
        yield " error", "has another code, or lost a base class"
    if "abstract" in before and (added := {*today.get("abstract", ())} - {*before["abstract"]}):
        yield " subclass", f"must now implement {sorted(added)}"
    if before.get("async") != today.get("async"):
        yield " async", "changed between def and async def"
    if "parameters" not in before or before["parameters"] == today.get("parameters"):
        return
    forms = [getattr(one, "__func__", one) for one in (value, *others)]
    signatures = [describe.signature_of(one) for one in forms if callable(one)]
    old_form = getattr(value.__init__ if inspect.isclass(value) else value, "__old_form__", None)
    if old_form is not None:
        signatures.append(inspect.signature(partial(old_form, None) if inspect.isclass(value) else old_form))
    for args, kwargs in _calls(before["parameters"]):
        if not any(_accepts(one, args, kwargs, before["parameters"]) for one in signatures):
            yield "()", f"rejects ({', '.join([*args, *(f'{name}=' for name in kwargs)])})"
    default_by_name = dict(word.split("=", 1) for word in today.get("parameters", ()) if "=" in word)
    for name, default in (word.split("=", 1) for word in before["parameters"] if "=" in word):
        if default not in ("...", default_by_name.get(name, default)):
            yield f"({name}=)", f"defaults to {default_by_name[name]}, not {default}"


def _calls(words):
    """The extreme calls that a signature allowed: the fewest and the most arguments, by position and by name."""
    last_positional = next((index for index, word in enumerate(words) if word.startswith("*")), len(words))
    first_named = words.index("/") if "/" in words else int(words[:1] in (["self"], ["cls"]))
    for split in (first_named, last_positional):
        for is_full in (False, True):
            args, kwargs = (
                [word.partition("=")[0] for word in part if word[0] not in "*/" and (is_full or "=" not in word)]
                for part in (words[:split], words[split:])
            )
            stars = {word.count("*") for word in words if is_full and word != "*" and word.startswith("*")}
            yield args + ["*"] * (1 in stars and split == last_positional), kwargs + ["any_name"] * (2 in stars)


def _accepts(signature, args, kwargs, words):
    """Whether the call binds, with each positional argument in the parameter that it was meant for."""
    # Python passes such a keyword to **kwargs, but in 3.11 `bind` rejects it.
    shadowed = {name for name, one in signature.parameters.items() if one.kind is one.POSITIONAL_ONLY}
    try:
        bound = signature.bind(*args, **{f"{name}_" if name in shadowed else name: name for name in kwargs})
    except TypeError:
        return False
    old_names = {word.partition("=")[0] for word in words}
    return all(
        name == given or (name not in old_names and given not in signature.parameters)
        for name, given in bound.arguments.items()
        if isinstance(given, str)
    )
