"""The web console: HTML pages on which people watch runs, control them, and answer their requests.

The pages are rendered on the server from Jinja templates, and work without JavaScript. `README.md` in this directory
says how to add one.
"""

from starlette.routing import BaseRoute

from osprotocol.server.console import static_files
from osprotocol.server.console.pages import (
    audit,
    bulk_actions,
    devices,
    find,
    inbox,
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
    """Return the routes of all pages and of their static files."""
    modules = (
        today, inbox, request, run, runs, bulk_actions, workflows, schedules, workers, find, audit, settings, reach,
        devices, webhooks, pauses, reassign, slack, sign_in, sso, static_files,
    )  # fmt: skip
    return [route for module in modules for route in module.router.routes]
