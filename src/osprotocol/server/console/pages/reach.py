"""The settings for *reach*: the addresses at which a user or group gets notifications.

Users add, remove and test their own addresses, and admins those of any *owner* (a user, a group, or ``*``). The list is
a section of the settings page, and has a page of its own for errors and test results.
"""

from typing import Annotated, Any

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle.eligibility import identity
from osprotocol.errors import InvalidOptionError, OSProtocolError
from osprotocol.protocol.reach import Address, ReachTest
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.routes.reach import send_test_notifications
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

AnyUser = Annotated[Principal, allow(Permission.OWN)]
PATH = "/settings/reach"
DELAYS = {"0": "immediately", "5": "after 5 minutes", "10": "after 10 minutes", "30": "after 30 minutes",
          "60": "after 1 hour", "240": "after 4 hours", "1440": "after 1 day"}  # fmt: skip
"""The choices for how long a request must be open before an address is notified, as labels by minutes."""
_MINUTE_MS = 60 * US_PER_S // US_PER_MS


async def reach_variables(request: Request, state: ScopedState) -> dict[str, Any]:
    """Return the variables of the template `_reach.html`: the user's own addresses, or everybody's for an admin.

    ``keeps_reach`` says whether the user is such an admin. ``sent`` has the values that prefill the form.
    """
    channels = request.app.state.channels.kinds
    is_user_admin = state.principal.may(Permission.PEOPLE)
    if not channels:
        reach = []
    elif is_user_admin:
        reach = await state.services.addresses.all()
    else:
        reach = [await state.services.addresses.get(state.principal.name)]
    return {"reach": reach, "channels": channels, "delays": DELAYS, "keeps_reach": is_user_admin, "sent": FormValues()}


@router.get(PATH)
async def reach_page(request: Request, state: RequestState, principal: AnyUser) -> HTMLResponse:
    """Show the addresses, and the form that adds one, on a page of their own."""
    return await _render_page(request, state)


async def _render_page(
    request: Request,
    state: ScopedState,
    *,
    problem: OSProtocolError | None = None,
    submitted: dict[str, str] | None = None,
    test_results: list[ReachTest] | None = None,
) -> HTMLResponse:
    """Render the page, with an error and the `submitted` fields that caused it, or with a test's results."""
    values = {**await reach_variables(request, state), "sent": FormValues(submitted or {})}
    status = 200 if problem is None else problem.http_status
    headers = {"Cache-Control": "no-store"}
    return await render(
        request, "reach.html", status=status, headers=headers, problem=problem, tested=test_results or (), **values
    )


@router.post(PATH)
async def change_reach(request: Request, state: RequestState, principal: AnyUser) -> Response:
    """Add or remove an address, or test all addresses of an owner, as the field ``action`` says."""
    form = await request.form(max_files=0)
    submitted = {name: str(value).strip() for name, value in form.items()}
    # `FormValues` is a dict that returns "" for a missing key.
    fields = FormValues(submitted)
    owner = fields["owner"] or principal.name
    try:
        if identity(owner) != identity(principal.name):
            principal.check(Permission.PEOPLE)
        if fields["action"] == "test":
            return await _render_page(request, state, test_results=await send_test_notifications(request, state, owner))
        # Notifications contain links that answer requests, so a leaked token must not be able to redirect them.
        principal.check_session("change addresses for notifications")
        current_addresses = (await state.services.addresses.get(owner)).addresses
        # Both actions first drop the named address, so adding an existing address replaces its options.
        new_addresses = [
            address
            for address in current_addresses
            if (address.channel, address.to) != (fields["channel"], fields["to"])
        ]
        if fields["action"] == "add":
            new_addresses.append(_parse_address(fields))
        elif fields["action"] != "remove":
            raise InvalidOptionError("action", f"{fields['action'][:40]!r} does not exist")
        with acting_as(principal):
            await state.services.addresses.set(owner, new_addresses, by=principal.name)
    except OSProtocolError as error:
        return await _render_page(request, state, problem=error, submitted=submitted)
    return redirect("/settings?done=saved#reach")


def _parse_address(fields: FormValues) -> Address:
    """Build an address from the form. Its checkboxes also subscribe it to the results of runs, and to problems."""
    if fields["after"] not in DELAYS:
        raise InvalidOptionError("after", "choose one of the listed times")
    after_ms = int(fields["after"]) * _MINUTE_MS
    outcomes, problems = fields["outcomes"] == "yes", fields["problems"] == "yes"
    return Address(channel=fields["channel"], to=fields["to"], after_ms=after_ms, outcomes=outcomes, problems=problems)
