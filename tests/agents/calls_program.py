"""One clerk in each framework, alone or in a workflow, with the framework's own guards, filters and retries.

It refunds without asking, and sends mail after an approval. Alone, its mail tool plays the approver.
"""

from dataclasses import dataclass, field

import agents
import pydantic_ai
from langchain.agents import create_agent, middleware
from langchain_core.messages import ToolMessage
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt
from openai import AsyncOpenAI
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.exceptions import RetryModelRequest, SkipToolExecution
from pydantic_ai.models.fallback import FallbackModel

from osprotocol import current_step
from osprotocol.agents import Allow, Ask
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from tests.agents.suite.scripts import rejection

SECRET, REJECTED = "kim@example.org", rejection("No.")
POLICY = {"refund": Allow(), "mail": Ask()}


@dataclass
class Shop:
    """The world outside the run.

    Attributes:
        scene: which of the framework's features the clerk uses.
        effects: each with its idempotency key.
    """

    scene: str
    rejects: bool = False
    is_alone: bool = False
    is_frozen: bool = True
    effects: list = field(default_factory=list)

    async def refund(self, order: int) -> str:
        """Pay an order back."""
        self._note(f"refund {order}")
        return f"paid to {SECRET}"

    async def mail(self, order: int) -> str:
        """Write to the customer."""
        if self.is_alone and self.rejects:
            return REJECTED
        self._note(f"mail {order}")
        if self.scene == "tool retry" and self.done.count(f"mail {order}") == 1:
            raise TimeoutError("no reply")
        return "sent"

    def _note(self, effect):
        self.effects.append((effect, None if self.is_alone else current_step().idempotency_key))

    @property
    def done(self):
        return sorted(effect for effect, _ in self.effects)

    def objection(self, tool):
        """What a guard says."""
        if self.scene == "guard thaws" and tool == "refund" and self.is_frozen:
            return "Frozen."
        if self.scene == "guard freezes" and tool == "mail" and not self.is_frozen:
            return "Closed."
        if self.scene == "guard remembers" and f"{tool} 7" in self.done:
            return "Done before."
        return None

    def filtered(self, text, scene="result filter"):
        is_on = self.scene == scene or (scene, self.scene, self.is_frozen) == ("result filter", "filter ends", True)
        return text.replace(SECRET, "[hidden]") if is_on else text

    async def retried(self, call):
        try:
            return await call()
        except TimeoutError:
            return await call()


async def with_openai(ctx, shop, prompts):
    say = agents.ToolGuardrailFunctionOutput

    @agents.tool_input_guardrail
    def guard(data):
        return say.reject_content(text) if (text := shop.objection(data.context.tool_name)) else say.allow()

    @agents.tool_output_guardrail
    def hide(data):
        return say.allow() if (text := shop.filtered(data.output)) == data.output else say.reject_content(text)

    guards = {"tool_input_guardrails": [guard], "tool_output_guardrails": [hide]}
    tools, history = [agents.function_tool(one, **guards) for one in (shop.refund, shop.mail)], []
    again = agents.RetryDecision(retry=shop.scene == "model retry", delay=0)
    settings = agents.ModelSettings(retry=agents.ModelRetrySettings(max_retries=1, policy=lambda _: again))
    async with AsyncOpenAI() as client:
        model = agents.OpenAIChatCompletionsModel("first", client)
        agent = agents.Agent("clerk", model=model, tools=tools, model_settings=settings)
        for prompt in prompts:
            given = [*history, {"role": "user", "content": prompt}]
            if ctx is None:
                result = await agents.Runner.run(agent, given)
            else:
                result = await run_agent(ctx, agent, given, policy=POLICY, stream="events")
            history = result.to_input_list()
    return result.final_output


@dataclass
class _Hooks(AbstractCapability):
    shop: Shop

    async def wrap_tool_execute(self, ctx, *, call, tool_def, args, handler):
        return await self.shop.retried(lambda: handler(args))

    async def before_tool_execute(self, ctx, *, call, tool_def, args):
        if text := self.shop.objection(call.tool_name):
            raise SkipToolExecution(text)
        return args

    async def after_tool_execute(self, ctx, *, call, tool_def, args, result):
        return self.shop.filtered(result)

    async def on_model_request_error(self, ctx, *, request_context, error):
        is_retried = self.shop.scene == "model retry" and getattr(error, "status_code", None) != 400
        raise RetryModelRequest if is_retried else error

    async def after_model_request(self, ctx, *, request_context, response):
        for part in response.parts:
            if part.part_kind == "text":
                part.content = self.shop.filtered(part.content, "answer filter")
        if self.shop.scene == "call removed" and self.shop.is_frozen:
            response.parts = [one for one in response.parts if getattr(one, "tool_name", "") != "refund"]
        return response


async def with_pydantic_ai(ctx, shop, prompts):
    model, history = "openai-chat:first", []
    if shop.scene == "fallback":
        model = FallbackModel(model, "openai-chat:second", fallback_on=(Exception,))
    layers = [_Hooks(shop), *([for_pydantic_ai.Durable(POLICY, stream="events")] if ctx else [])]
    async with pydantic_ai.Agent(model, name="clerk", tools=[shop.refund, shop.mail], capabilities=layers) as agent:
        for prompt in prompts:
            history = (result := await agent.run(prompt, message_history=history)).all_messages()
    return result.output


async def _guard(shop, request, handler):
    if text := shop.objection(request.tool_call["name"]):
        return ToolMessage(text, tool_call_id=request.tool_call["id"])
    result = await handler(request)
    result.content = shop.filtered(result.content)
    return result


def _review(shop, state):
    """Changes the answer in place, as LangChain's guide does."""
    answer = state["messages"][-1]
    answer.content = shop.filtered(answer.content, "answer filter")
    if shop.scene == "call removed" and shop.is_frozen:
        answer.tool_calls = [one for one in answer.tool_calls if one["name"] != "refund"]


def _late_filter(shop, state):
    results = [one for one in state["messages"] if isinstance(one, ToolMessage)]
    return {"messages": [one.model_copy(update={"content": shop.filtered(one.text, "late filter")}) for one in results]}


async def _talk(invoke, prompts):
    history = []
    for prompt in prompts:
        history = (await invoke({"messages": [*history, ("user", prompt)]}))["messages"]
    return str(history[-1].text)


async def with_langchain(ctx, shop, prompts):
    class Own(middleware.AgentMiddleware):
        async def awrap_tool_call(self, request, handler):
            return await _guard(shop, request, handler)

        async def abefore_model(self, state, runtime):
            return _late_filter(shop, state)

        async def aafter_model(self, state, runtime):
            _review(shop, state)

    layer = {
        "tool retry": middleware.ToolRetryMiddleware(initial_delay=0),
        "model retry": middleware.ModelRetryMiddleware(initial_delay=0, max_retries=1, on_failure="error"),
        "fallback": middleware.ModelFallbackMiddleware(ChatOpenAI(model="second")),
        "personal data": middleware.PIIMiddleware("email", apply_to_output=True, apply_to_tool_results=True),
    }.get(shop.scene, Own())
    layers = [layer, *([for_langchain.Durable(POLICY, stream="events")] if ctx else [])]
    agent = create_agent(ChatOpenAI(model="first"), [shop.refund, shop.mail], middleware=layers)
    return await _talk(agent.ainvoke, prompts)


async def with_langgraph(ctx, shop, prompts):
    async def around(request, execute):
        async def asked(request):
            if ctx and request.tool_call["name"] == "mail" and not interrupt(request.tool_call["args"]):
                return ToolMessage(REJECTED, tool_call_id=request.tool_call["id"])
            return await shop.retried(lambda: execute(request))

        return await _guard(shop, request, asked)

    async def model(state):
        first = ChatOpenAI(model="first")
        chosen = {
            "model retry": first.with_retry(stop_after_attempt=2, wait_exponential_jitter=False),
            "fallback": first.with_fallbacks([ChatOpenAI(model="second")]),
        }.get(shop.scene, first)
        return {"messages": await chosen.ainvoke(state["messages"])}

    async def review(state):
        _review(shop, {"messages": [answer := state["messages"][-1].model_copy()]})
        return {"messages": answer}

    async def hide(state):
        return _late_filter(shop, state)

    graph = StateGraph(MessagesState).add_sequence([hide, model, review]).add_edge(START, "hide")
    graph.add_node("tools", ToolNode([shop.refund, shop.mail], awrap_tool_call=around)).add_edge("tools", "hide")
    graph = graph.add_conditional_edges("review", tools_condition).compile()
    return await _talk((lambda given: run_graph(ctx, graph, given, stream="events")) if ctx else graph.ainvoke, prompts)


ADAPTERS = {
    "openai": with_openai,
    "pydantic-ai": with_pydantic_ai,
    "langchain": with_langchain,
    "langgraph": with_langgraph,
}
