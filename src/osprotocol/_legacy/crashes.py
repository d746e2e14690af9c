"""Lets a run continue after a crash under a release up to 0.4.0, if an upgrade of packages may be the only change."""

import re
from typing import Any

from osprotocol._definition.source_version import DIGEST_CHARACTERS
from osprotocol._lifecycle.formats import SAFE_RECOVERY, STOPPED_WORK
from osprotocol._runtime.replay.interruptions import Crash
from osprotocol.errors import _consequences
from osprotocol.workflow import Workflow

EXCUSED_CRASH_WARNING = (
    "a worker of an earlier release was lost, and the workflow's code or an installed package has changed since; "
    f"the run continues, but {_consequences.ACCEPT_AFTER_CRASH}"
)
"""The warning that a run logs when it continues after a crash that `is_excused`."""


def is_excused(crash: Crash, workflow: Workflow[..., Any]) -> bool:
    """Return whether an upgrade of packages may be the only difference between `workflow` and the crashed code.

    Those releases included the packages installed under the workflow's folder in its source version. So if the workflow
    imports such packages, and declares the same version as the crashed code, another digest does not prove an edit. If
    there was an edit after all, the interrupted step may run again with another idempotency key.

    The crashed code is that of a claim by a release up to 0.3.0, which never asked after a crash, and any that a person
    has accepted for a worker of 0.4.0.
    """
    (crashed, crash_format), *accepted = zip(crash.source_versions, crash.formats, strict=True)
    lenient = [version for version, format in accepted if format < STOPPED_WORK]
    if crash_format < SAFE_RECOVERY:
        lenient.append(crashed)
    has_packages_in_folder = bool(workflow._source_version_by_former)
    return has_packages_in_folder and (workflow.version or None) in map(_declared_version_in, filter(None, lenient))


def _declared_version_in(source_version: str) -> str | None:
    version, _, digest = source_version.rpartition("/")
    if not re.fullmatch(f"[0-9a-f]{{{DIGEST_CHARACTERS}}}", digest):
        return source_version  # Up to 0.3.0, a version had no digest.
    return version or None
