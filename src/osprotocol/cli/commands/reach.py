"""`osp reach`: sets, lists and tests notification addresses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from osprotocol._foundation.platform import system
from osprotocol._text.format import listed
from osprotocol.cli.commands.channels import address_text, channel_settings, read_addresses
from osprotocol.cli.commands.outgoing_proxy import ProxyUrl, proxy_of
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import say
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.engine import operating_system_user
from osprotocol.protocol.reach import Reach, ReachTest

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_FLAG_BY_SUBSCRIPTION = {"results of runs": "--outcomes", "problems": "--problems"}


@command("reach")
async def reach(
    session: Session,
    who: Annotated[
        str | None,
        typer.Argument(
            metavar="[WHO]", help="A user, a group such as @finance, or '*' for requests without approvers."
        ),
    ] = None,
    addresses: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[CHANNEL=ADDRESS]...",
            help="The new addresses, such as mail=ann@example.org. They replace the old ones. With :10m at the end, a "
            "notification is sent only if the request is still open after ten minutes.",
        ),
    ] = None,
    outcomes: Annotated[
        bool, typer.Option("--outcomes", help="Also send the results of runs that the user started.")
    ] = False,
    problems: Annotated[
        bool,
        typer.Option(
            "--problems",
            help="Also send failed runs, runs that need attention, and lasting incidents. Without new "
            "addresses, it applies to the current ones.",
        ),
    ] = False,
    remove: Annotated[bool, typer.Option("--remove", help="Remove all addresses.")] = False,
    test: Annotated[
        bool, typer.Option("--test", help="Send a test notification to each address from this machine.")
    ] = False,
    outgoing_proxy: ProxyUrl = None,
) -> ExitCode:
    """Choose where people get notifications, or list their addresses.

    Each OSP_CHANNEL_... variable of 'osp serve' is a channel.
    """
    if who is None and any((outcomes, problems, remove, test)):
        raise CommandError("name a user, a group or '*', such as 'osp reach ann --test'")
    _check_flags(has_addresses=bool(addresses), outcomes=outcomes, problems=problems, remove=remove)
    async with session.services() as services:
        if who is None:
            found = await services.addresses.all()
            session.write_list(found, ("WHO", "ADDRESSES", "STATE"), _row, "no addresses; 'osp reach WHO mail=ADDRESS'")
            return ExitCode.SUCCESS
        earlier = await services.addresses.get(who)
        if addresses or remove:
            new_addresses = await read_addresses(services, addresses or (), outcomes=outcomes, problems=problems)
            await services.addresses.set(who, new_addresses, by=operating_system_user())
        elif problems:
            await _subscribe_to_problems(services, who)
        current = await services.addresses.get(who)
        _report_ended_subscriptions(earlier, current)
        if test:
            return await _send_test(session, services, current, outgoing_proxy)
    where = ", ".join(map(address_text, current.addresses))
    what = listed(["notifications", *_subscriptions(current)])
    session.write(
        current, f"{current.owner} gets {what} at {where}" if where else f"{current.owner} gets no notifications"
    )
    if current.unconfirmed and not session.json:
        say(f"to vote in Slack, {current.owner} confirms {', '.join(current.unconfirmed)} at the first click there")
    return ExitCode.SUCCESS


def _check_flags(*, has_addresses: bool, outcomes: bool, problems: bool, remove: bool) -> None:
    if (remove and has_addresses) or (outcomes and not has_addresses):
        raise CommandError("--remove takes no addresses, and --outcomes needs one")
    if remove and problems:
        raise CommandError("--remove and --problems cannot be used together")


def _report_ended_subscriptions(earlier: Reach, current: Reach) -> None:
    """New addresses replace the old ones together with their subscriptions, which is easy to overlook."""
    ended = [name for name in _subscriptions(earlier) if name not in _subscriptions(current)]
    if ended and current.addresses:
        flags = " ".join(_FLAG_BY_SUBSCRIPTION[name] for name in ended)
        say(f"{current.owner} no longer gets {listed(ended)}; to keep them, repeat this command with {flags}")


async def _subscribe_to_problems(services: Services, who: str) -> None:
    current = (await services.addresses.get(who)).addresses
    if not current:
        raise CommandError(f"{who} has no address; add one: osp reach {system.quote(who)} mail=ADDRESS --problems")
    subscribed = [one.model_copy(update={"problems": True}) for one in current]
    await services.addresses.set(who, subscribed, by=operating_system_user())


def _subscriptions(found: Reach) -> list[str]:
    """Return what some address gets besides requests."""
    results, problems = any(one.outcomes for one in found.addresses), any(one.problems for one in found.addresses)
    return ["results of runs"] * results + ["problems"] * problems


def _row(found: Reach) -> tuple[object, ...]:
    problems = [f"{one.channel}: {one.problem}" for one in found.failing]
    problems += [f"slack: {member} is not confirmed" for member in found.unconfirmed]
    addresses = [address_text(one) + (" (with problems)" if one.problems else "") for one in found.addresses]
    return found.owner, ", ".join(addresses), "; ".join(problems)


async def _send_test(session: Session, services: Services, found: Reach, proxy_url: str | None) -> ExitCode:
    from osprotocol._store.callback_urls import ADDRESS_SETTING
    from osprotocol.server.channels.channels import Channels

    channels = Channels(channel_settings(), services, proxy=proxy_of(proxy_url))
    channels.address = await services.settings.get(ADDRESS_SETTING) or "http://127.0.0.1:8321"
    results = await channels.test(found.addresses)
    session.write_list(results, ("CHANNEL", "ADDRESS", "RESULT"), _test_row, f"{found.owner} has no addresses")
    return ExitCode.SUCCESS if results and all(one.ok for one in results) else ExitCode.FAILED


def _test_row(one: ReachTest) -> tuple[object, ...]:
    return one.channel, one.to, one.problem or "sent"
