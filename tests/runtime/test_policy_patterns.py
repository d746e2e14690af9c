"""No key of a policy fails open."""

import pytest

from osprotocol import ApprovalConfig, testing, workflow
from osprotocol.agents import Allow, Ask, Deny, consent
from osprotocol.agents.policy import rule_for
from osprotocol.errors import InvalidOptionError

YES, ASK, NO = Allow(), Ask(), Deny("No.")
ANN, BOB = (Ask(ApprovalConfig(approvers=[name])) for name in ("ann", "bob"))
TWO = Ask(ApprovalConfig(required_approvals=2))
LAX = Ask(ApprovalConfig(timeout_ms=1, auto_approve_on_timeout=True))


@pytest.mark.parametrize(
    ("policy", "tool", "rule"),
    [
        *(({key: NO, "*": YES}, "db_drop", NO) for key in ("db_*", "*_drop", "d*_*p", "db_drop*", "**")),
        *(({key: NO, "*": YES}, "db_drop", YES) for key in ("db", "b_*", "DB_*", "[d]b_*", "db(x)")),
        *(({key: NO, "*": YES}, "db_drop", ASK) for key in ("db.*", "d?_*")),
        ({"a[0]*": NO, "*": YES}, "a[0].b", NO),
        ({"send mail*": NO, "*": YES}, "send mail now", NO),
        ({"db_*": NO, "db_read": YES}, "db_read", YES),
        ({"db_*": ASK, "*": NO}, "db_drop", NO),
        ({"db_*": NO, "db_d*": ASK}, "db_drop", NO),
        ({"db_*": NO, "*": Deny("Other.")}, "db_drop", NO),
        ({"db_*": YES}, "db_drop", ASK),
        ({"db_*": YES, "*": NO}, "db_drop", NO),
        ({"db_*": LAX}, "db_drop", LAX),
        ({"db_*": LAX, "*": ASK}, "db_drop", ASK),
        ({"db_*": ANN, "*": ASK}, "db_drop", ANN),
        ({"db_*": ASK, "*": TWO}, "db_drop", TWO),
        ({"db_*": ANN, "*": BOB}, "db_drop", ANN),
        ({"db_*": Ask(rest_of_run=True), "*": ASK}, "db_drop", ASK),
        ({"mcp__db": NO, "*": YES}, "mcp__db__drop", NO),
        ({"mcp__db": NO, "*": YES}, "mcp__db2__drop", YES),
        *(({key: NO, "*": YES}, "mcp__db__drop", ASK) for key in ("mcp__db__*(x)", "mcp__db__.*", "mcp__db__(a|drop)")),
        *(({key: NO, "Bash": YES}, "Bash", ASK) for key in ("Bash(rm:*)", "Edit|Bash", "^(A|Bash)$", "Bash rm *")),
        *(({key: NO, "Bash": YES}, "Bash", ASK) for key in ("Bash:rm*", "Bash:rm", "Ba.*", "Bas?")),
        ({"db_{drop,clear}": NO, "*": YES}, "db_drop", ASK),
        ({"Bash(a|Read)": NO, "*": YES}, "Read", YES),
        ({"Read(./.env)": ANN, "Read": YES}, "Read", ANN),
        ({"Bash(rm:*)": ASK, "Bash": NO}, "Bash", NO),
        ({"Bash(rm:*)": ASK, "*": NO}, "Bash", NO),
        ({"Bash(rm:*)": NO, "Bash": ANN}, "Bash", ANN),
        ({"Bash(rm:*)": NO, "Bash": Ask(rest_of_run=True)}, "Bash", ASK),
        ({"Bash(ls:*)": LAX}, "Bash", ASK),
        ({"Bash(git:*)": YES}, "Bash", ASK),
        ({"Bash(git:*)": YES, "Bash": YES}, "Bash", YES),
    ],
)
def test_the_rule_is_the_same_in_any_order_of_the_keys(policy, tool, rule):
    assert rule_for(policy, tool, {}) == rule_for(dict(reversed(policy.items())), tool, {}) == rule


@pytest.mark.parametrize(
    ("policy", "named"),
    [
        ({"pay(all)": NO, "pay": YES}, ["'pay(all)' cannot be read"]),
        ({"pay:all*": NO, "pay": YES}, ["'pay:all*' cannot be read"]),
        ({"p*": YES}, ["'p*' allows nothing"]),
        ({"pay(1)": YES}, ["'pay(1)' allows nothing"]),
        ({"p*": ANN, "*": BOB}, ["'p*' and '*'"]),
        ({"p*": ANN, "*": ASK}, []),
        ({"p*": ASK, "git:*": NO, "*": YES}, []),
    ],
)
async def test_the_log_names_once_a_key_that_does_not_apply_as_written(policy, named):
    @workflow(name="doubtful-keys")
    async def flow(ctx):
        await consent(ctx, policy, "pay", {})

    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.approve(by="ann")
        await execution.result
        lines = [line.message for line in await execution.read_logs() if "policy" in line.message]
    assert all(text in line for text, line in zip(named, lines, strict=True))


@pytest.mark.parametrize(("config", "rule"), [(None, ASK), ({"approvers": ["ann"]}, ANN)])
def test_ask_takes_a_config_as_an_approval_does(config, rule):
    assert rule_for({"db_*": Ask(config), "*": ASK}, "db_drop", {}) == rule


def test_a_question_in_place_of_the_config_says_what_to_write():
    with pytest.raises(InvalidOptionError, match=r"Ask\(message="):
        rule_for({"pay": Ask("Pay?")}, "pay", {})
