"""`osp reach`, which sets, lists and tests the addresses where people get notifications.

A `Reach` is the list of addresses of one owner: a user, a group, or ``*`` for the requests without approvers. Every
address gets notifications about requests, and can also subscribe to the results of runs and to problems. `channels.py`
parses the addresses.

Without an owner, the command lists all owners. With an owner, it applies any changes, and then either prints the
owner's addresses or, with ``--test``, sends a test notification to each.
"""

from typing import Annotated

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
lazy from osprotocol._services.services import Services
lazy from osprotocol._store.callback_urls import ADDRESS_SETTING

_FLAG_BY_SUBSCRIPTION = {"results of runs": "--outcomes", "problems": "--problems"}
"""The option that turns on each subscription, by the name that `_subscriptions` returns."""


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
            all_reaches = await services.addresses.all()
            session.write_list(
                all_reaches, ("WHO", "ADDRESSES", "STATE"), _row, "no addresses; 'osp reach WHO mail=ADDRESS'"
            )
            return ExitCode.SUCCESS
        previous = await services.addresses.get(who)
        if addresses or remove:
            new_addresses = await read_addresses(services, addresses or (), outcomes=outcomes, problems=problems)
            await services.addresses.set(who, new_addresses, by=operating_system_user())
        elif problems:
            await _subscribe_to_problems(services, who)
        current = await services.addresses.get(who)
        _report_ended_subscriptions(previous, current)
        if test:
            return await _send_test(session, services, current, outgoing_proxy)
    addresses_text = ", ".join(map(address_text, current.addresses))
    subscriptions_text = listed(["notifications", *_subscriptions(current)])
    session.write(
        current,
        f"{current.owner} gets {subscriptions_text} at {addresses_text}"
        if addresses_text
        else f"{current.owner} gets no notifications",
    )
    if current.unconfirmed and not session.json:
        say(f"to vote in Slack, {current.owner} confirms {', '.join(current.unconfirmed)} at the first click there")
    return ExitCode.SUCCESS


def _check_flags(*, has_addresses: bool, outcomes: bool, problems: bool, remove: bool) -> None:
    if (remove and has_addresses) or (outcomes and not has_addresses):
        raise CommandError("--remove takes no addresses, and --outcomes needs one")
    if remove and problems:
        raise CommandError("--remove and --problems cannot be used together")


def _report_ended_subscriptions(previous: Reach, current: Reach) -> None:
    """Warn if the change has ended a subscription.

    New addresses replace the old ones together with their subscriptions, which is easy to overlook.
    """
    ended = [name for name in _subscriptions(previous) if name not in _subscriptions(current)]
    if ended and current.addresses:
        flags = " ".join(_FLAG_BY_SUBSCRIPTION[name] for name in ended)
        say(f"{current.owner} no longer gets {listed(ended)}; to keep them, repeat this command with {flags}")


async def _subscribe_to_problems(services: Services, owner: str) -> None:
    """Subscribe all existing addresses of an owner to problems."""
    addresses = (await services.addresses.get(owner)).addresses
    if not addresses:
        raise CommandError(f"{owner} has no address; add one: osp reach {system.quote(owner)} mail=ADDRESS --problems")
    subscribed = [address.model_copy(update={"problems": True}) for address in addresses]
    await services.addresses.set(owner, subscribed, by=operating_system_user())


def _subscriptions(owner_reach: Reach) -> list[str]:
    """Return the names of the subscriptions that at least one of the owner's addresses has."""
    names = []
    if any(address.outcomes for address in owner_reach.addresses):
        names.append("results of runs")
    if any(address.problems for address in owner_reach.addresses):
        names.append("problems")
    return names


def _row(owner_reach: Reach) -> tuple[object, ...]:
    problems = [f"{failure.channel}: {failure.problem}" for failure in owner_reach.failing]
    problems += [f"slack: {member} is not confirmed" for member in owner_reach.unconfirmed]
    addresses = [
        address_text(address) + (" (with problems)" if address.problems else "") for address in owner_reach.addresses
    ]
    return owner_reach.owner, ", ".join(addresses), "; ".join(problems)


async def _send_test(session: Session, services: Services, owner_reach: Reach, proxy_url: str | None) -> ExitCode:
    """Send a test notification to each of an owner's addresses, and print the results.

    The channels come from the environment of this process, not from the server. The exit code is `FAILED` if a
    notification fails or the owner has no address.
    """
    from osprotocol.server.channels.channels import Channels

    channels = Channels(channel_settings(), services, proxy=proxy_of(proxy_url))
    # Links in a notification lead to the address that `osp serve` stored last, or else to its default address.
    channels.address = await services.settings.get(ADDRESS_SETTING) or "http://127.0.0.1:8321"
    results = await channels.test(owner_reach.addresses)
    session.write_list(results, ("CHANNEL", "ADDRESS", "RESULT"), _test_row, f"{owner_reach.owner} has no addresses")
    return ExitCode.SUCCESS if results and all(result.ok for result in results) else ExitCode.FAILED


def _test_row(result: ReachTest) -> tuple[object, ...]:
    return result.channel, result.to, result.problem or "sent"
