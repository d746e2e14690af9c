"""The kinds of callables that programs pass to `ctx.step`, as source code."""

from dataclasses import dataclass
from textwrap import indent


@dataclass(frozen=True)
class Form:
    """A way to make a callable that holds a value of its own.

    Attributes:
        around: the definition; `{function}` is the function inside it.
        made: an expression for the callable that holds `{held}`.
        parameters: those of the function, before the ones of the call.
        held: how the function reaches what it holds.
        function: its name.
        is_object: it belongs to an instance of a class that the engine cannot know.
        takes_options: `@step` can decorate it.
        is_marked: `@step` has to decorate it.
        defaults: parameters of the function after the ones of the call.
        shown: the name that the engine gives to a callable that has neither a name nor a return type.
    """

    around: str
    made: str
    parameters: str = ""
    held: str = "held"
    function: str = "{name}"
    is_object: bool = False
    takes_options: bool = True
    is_marked: bool = False
    defaults: str = ""
    shown: str = ""

    def define(
        self, name: str, decorator: str, parameters: str, returns: str, body: list[str], *, is_async: bool
    ) -> str:
        """The source of the definition. `body` calls what the callable holds `HELD`."""
        signature = f"({self.parameters}{parameters}{self.defaults}) -> {returns}"
        head = f"{'async ' * is_async}def {self.function.format(name=name)}{signature}:"
        lines = [*filter(None, [decorator]), head, *(f"    {line}".replace("HELD", self.held) for line in body)]
        function = "\n".join(lines)
        is_nested = not self.around.startswith("{function}")
        return self.around.format(name=name, function=indent(function, "    ") if is_nested else function)


_PLAIN = "class {name}_owner:\n    def __init__(self, held):\n        self.held = held\n\n{function}"
_DATACLASS = "@dataclass\nclass {name}_owner:\n    held: Any\n\n{function}"
_MODEL = "class {name}_owner(BaseModel, ignored_types=(Callable,)):\n    held: Any\n\n{function}"
_FACTORY = "def make_{name}(held):\n{function}\n    return {name}"
_DECORATOR = """\
def with_{name}(held):
    @wraps({name})
    def wrapper(*args, **kwargs):
        return {name}(held, *args, **kwargs)
    return wrapper"""
_LAMBDA = "def make_{name}(held):\n    return lambda value, at='': {name}(held, value, at)"
_METHOD = "{name}_owner(held={held}).{name}"

FUNCTION = Form("{function}", "{name}", held="None")
FORMS = {
    "function": FUNCTION,
    "method": Form(_PLAIN, _METHOD, "self, ", "self.held", is_object=True),
    "closure": Form(_FACTORY, "make_{name}({held})"),
    "partial": Form("{function}", "partial({name}, {held})", "held, "),
    "method of a dataclass": Form(_DATACLASS, _METHOD, "self, ", "self.held"),
    "method of a model": Form(_MODEL, _METHOD, "self, ", "self.held"),
    "callable object": Form(
        _PLAIN.replace("_owner", ""), "{name}({held})", "self, ", "self.held", "__call__", True, takes_options=False
    ),
    "callable dataclass": Form(
        _DATACLASS.replace("_owner", ""), "{name}({held})", "self, ", "self.held", "__call__", takes_options=False
    ),
    "method with options": Form(
        _DATACLASS, _METHOD + ".with_options(timeout=60)", "self, ", "self.held", is_marked=True
    ),
    "decorated function": Form("{function}\n\n" + _DECORATOR, "with_{name}({held})", "held, ", takes_options=False),
    "lambda": Form("{function}\n\n" + _LAMBDA, "make_{name}({held})", "held, ", takes_options=False, shown="<lambda>"),
    "default argument": Form(_FACTORY, "make_{name}({held})", held="own", defaults=", own=held"),
}
