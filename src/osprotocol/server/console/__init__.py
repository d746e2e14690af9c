"""The console: pages for people who watch runs and answer them."""

from __future__ import annotations

from starlette.routing import BaseRoute

from osprotocol.server.console import static_files
from osprotocol.server.console.pages import (
    audit,
    devices,
    find,
    inbox,
    many,
    pauses,
    reach,
    reassign,
    request,
    run,
    runs,
    schedules,
    settings,
    sign_in,
    slack,
    sso,
    today,
    webhooks,
    workers,
    workflows,
)
from osprotocol.server.console.rendering import error_page

__all__ = ["error_page", "routes"]


def routes() -> list[BaseRoute]:
    """Every page, and the files that they load."""
    pages = (
        today, inbox, request, run, runs, many, workflows, schedules, workers, find, audit, settings, reach, devices,
        webhooks, pauses, reassign, slack, sign_in, sso, static_files,
    )  # fmt: skip
    return [route for page in pages for route in page.router.routes]
