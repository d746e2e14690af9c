"""The kinds of values that programs pass around, as source code, and what an engine may do with each."""

import re
from dataclasses import dataclass, replace
from enum import IntEnum

from hypothesis import strategies as st


class Storage(IntEnum):
    """What the guarantee says about storing a kind, from the most to the least."""

    KEPT = 0
    """It must come back the same."""
    REJECTED_VALUE = 1
    """It comes back the same, or is rejected when it is met."""
    REJECTED_TYPE = 2
    """It comes back the same, or is rejected before the step that would return it is called."""
    NO_TYPE = 3
    """Programs only pass it to steps."""


@dataclass(frozen=True)
class Kind:
    """Values of one type that are easy to confuse.

    Attributes:
        annotation: their type.
        variants: expressions for them. No two behave the same.
        is_iterator: it is or contains something that can be read only once.
        is_object: it is or contains an instance of a class that the engine cannot know, or private attributes.
        is_changing: it is or contains an object whose attributes change when a step uses it.
        loses: a field that cannot be stored, so that a warning must name it.
    """

    annotation: str
    variants: tuple[str, ...]
    storage: Storage = Storage.KEPT
    is_iterator: bool = False
    is_object: bool = False
    is_changing: bool = False
    loses: str | None = None


def _kinds(table: dict[str, str | tuple[str, ...]], storage: Storage = Storage.KEPT, **traits: bool) -> list[Kind]:
    """One expression stands for three, with 1, 2 and 3 in place of its `#`."""
    return [
        Kind(annotation, _counted(code) if isinstance(code, str) else code, storage, **traits)
        for annotation, code in table.items()
    ]


def _counted(code: str) -> tuple[str, ...]:
    return tuple(code.replace("#", number) for number in "123")


SCALARS = _kinds(
    {
        "int": ("1", "2", "-(2**70)"),
        "str": ("'a'", "''", "' é\\x00\\n😀'"),
        "bool": ("True", "False"),
        "int | None": ("None", "0"),
        "float": ("0.1", "0.0", "-0.0", "1e300", "5e-324"),
        "complex": "complex(#, -0.5)",
        "bytes": ("b'a'", "b'\\xff\\x00'", "b''"),
        "Annotated[str, 'large']": "'a' * 70_000 + '#'",
        "Decimal": ("Decimal('1.10')", "Decimal('1.1')", "Decimal('1E+3')"),
        "Fraction": "Fraction(#, 7)",
        "UUID": "UUID(int=#)",
        "Path": "Path('a/#.txt')",
        "PurePosixPath": "PurePosixPath('/a/#')",
        "IPv4Address": "IPv4Address('192.0.2.#')",
        "IPv6Network": "IPv6Network('2001:db8:#::/48')",
        "re.Pattern": "re.compile('a{#}')",
        "Color": ("Color.RED", "Color.BLUE"),
        "Level": ("Level.LOW", "Level.HIGH"),
        "Size": ("Size.SMALL", "Size.LARGE"),
        "Access": ("Access.READ", "Access.READ | Access.WRITE"),
        "date": "date(2026, 3, #)",
        "time": ("time(9, 30, 0, 1)", "time(9, 30)", "time(9, 30, tzinfo=UTC)"),
        "timedelta": ("timedelta(days=400, microseconds=1)", "timedelta(seconds=-1.5)"),
        "datetime": (
            "datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN)",
            "datetime(2026, 10, 25, 2, 30, tzinfo=PARIS)",
            "datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1)",
            "datetime(2026, 10, 25, 2, 30, tzinfo=timezone(timedelta(hours=2)))",
            "datetime(2026, 10, 25, 0, 30, tzinfo=UTC)",
            "datetime(2026, 10, 25, 2, 30)",
        ),
    }
)

CONTAINERS = _kinds(
    {
        "list[int]": ("[1, 2]", "[2, 1]", "[]"),
        "tuple[int, str]": "(#, 'a')",
        "set[str]": "{'ann', 'bob', 'cleo', 'dora', 'eve#'}",
        "frozenset[Tag]": "frozenset(map(Tag, 'abcd#'))",
        "dict[str, int]": "{'b': #, 'a': 0}",
        "dict[int, str]": "{#: 'a', 0: 'b'}",
        "dict[date, Color]": "{date(2026, 3, #): Color.RED}",
        "deque[int]": ("deque([1, 2], maxlen=2)", "deque([1, 2], maxlen=3)", "deque([1, 2])"),
        "OrderedDict[str, int]": ("OrderedDict(b=1, a=2)", "OrderedDict(a=2, b=1)"),
        "defaultdict[str, list[int]]": "defaultdict(list, a=[#])",
        "Counter[str]": "Counter('aab#')",
        "Any": ("{'a': [1, None]}", "{'a': [1.0, None]}", "{'a': [True, None]}"),
    }
)

RECORDS = _kinds(
    {
        "Point": "Point(#, 0)",
        "Row": "Row(id=#, tags=['a'])",
        "Tag": "Tag('#')",
        "Coin": "Coin(#)",
        "SimpleNamespace": "SimpleNamespace(a=[#])",
        "Change": ("Change(name='a')", "Change(name='a', phone=None)", "Change(name='a').noted('b')", "Change()"),
        "Aliased": "Aliased(userId=#)",
        "Camel": ("Camel(firstName='a')", "Camel(firstName='a', lastName='')"),
        "Renamed": "Renamed(**{'in': #})",
        "Open": "Open(id=0, other=[#])",
        "Square": "Square(side=#)",
        "Strict": "Strict(day=date(2026, 3, #), pair=(1, 2))",
        "Embedded": "Embedded(numbers='[#]')",
        "Basket": ("Basket([1, 2]).summed()", "Basket([1, 2])"),
        "Pet": ("Cat()", "Dog()", "Cat(lives=9)"),
        "Tree": ("Tree(children=[Tree()])", "Tree(children=[Tree(children=[])])"),
        "Numbers": "Numbers([#, 0])",
    }
)

ARRAYS = _kinds(
    {
        "np.ndarray": (
            "np.array([1, 2, 3, 4], dtype='int32')",
            "np.array([1, 2, 3, 4], dtype='uint32')",
            "np.array([[1, 2], [3, 4]], dtype='int32')",
            "np.array([[1, 2], [3, 4]], dtype='int32').T",
            "np.array([1.5, np.nan, -np.inf], dtype='float32')",
            "np.array(['2026-03-01', 'NaT'], dtype='datetime64[D]')",
            "np.array(['a', 'bc'])",
            "np.array([(1, 2.5)], dtype=[('a', 'i2'), ('b', 'f8')])",
            "np.array(7)",
            "np.zeros((0, 3))",
        ),
        "Annotated[np.ndarray, 'large']": "np.where(np.arange(9_000) == 4_000, #, 0)",
        "np.int64": "np.int64(#)",
        "np.float32": ("np.float32(0.1)", "np.float32('nan')"),
        "np.float64": ("np.float64(0.1)", "np.float64('inf')"),
        "np.bool_": ("np.True_", "np.False_"),
        "pd.Timestamp": "pd.Timestamp('2026-03-01 00:00:00.00000000#')",
        "pd.Index": "pd.Index([#, 0], name='a')",
        "pd.DataFrame": (
            "pd.DataFrame({'a': [1, 2], 'b': ['x', None]})",
            "pd.DataFrame({'a': [1, 3], 'b': ['x', None]})",
            "pd.DataFrame({'a': [1, 2], 'b': ['x', None]}).astype({'a': 'Int8'})",
            "pd.DataFrame({'a': [1, 2], 'b': ['x', None]}, index=pd.Index([5, 6], name='id'))",
            "pd.DataFrame({'a': [0.5, np.nan], 'b': pd.Categorical(['x', 'y'], ['y', 'x'], ordered=True)})",
            "pd.DataFrame({'at': pd.to_datetime(['2026-03-01 00:00:00.000000001', None]).tz_localize(BERLIN)})",
            "pd.DataFrame([[1, 2], [3, 4]])",
        ),
        "pd.Series": ("pd.Series([1.5, np.nan], name='a')", "pd.Series([1.5, np.nan])", "pd.Series({'x': 1, 'y': 2})"),
        "pl.DataFrame": (
            "pl.DataFrame({'a': [1, 2], 'b': [float('nan'), None]})",
            "pl.DataFrame({'a': [1, 2], 'b': [None, float('nan')]})",
            "pl.DataFrame({'a': [1, 2], 'b': [float('nan'), None]}).cast({'a': pl.UInt8})",
            "pl.DataFrame({'a': [[1], []], 'b': ['x', 'y']}).cast({'b': pl.Enum(['y', 'x'])})",
        ),
        "pl.Series": "pl.Series('a', [#, None])",
    }
)

ITERATORS = [
    Kind("Iterator", _counted(code), Storage.NO_TYPE, is_iterator=True)
    for code in (
        "(2 * n for n in [#, 5])",
        "iter([#, 5])",
        "zip([#, 7], [2, 3])",
        "filter(None, [0, #])",
        "itertools.islice(itertools.count(#), 3)",
        "csv.DictReader(['a,b', '#,2'])",
        "io.StringIO('line #\\nline 0')",
        "io.BytesIO(b'#\\xff')",
    )
]

OBJECTS = [
    *_kinds({"Plain": "Plain(#)", "Slotted": "Slotted(#)"}, Storage.REJECTED_TYPE, is_object=True),
    Kind("Any", ("LOCK",), Storage.NO_TYPE, is_object=True),
    Kind("Any", ("CONNECTION",), Storage.NO_TYPE, is_object=True, is_changing=True),
]

AWKWARD = [
    *_kinds(
        {
            "range": "range(#, 9, 2)",
            "slice": "slice(#, None)",
            "bytearray": "bytearray(b'#ab')",
            "memoryview": "memoryview(bytearray(b'#ab'))",
            "array": ("array('i', [1, 2])", "array('I', [1, 2])", "array('i', [1, 3])"),
            "UserList": "UserList([#, [0]])",
            "UserDict": "UserDict(a=[#])",
            "ChainMap": "ChainMap({'a': [#]}, {'b': 0})",
            "MappingProxyType": "MappingProxyType({'a': [#]})",
            "argparse.Namespace": "argparse.Namespace(a=[#])",
        },
        Storage.REJECTED_TYPE,
    ),
    *_kinds(
        {
            "float": ("float('nan')", "float('inf')"),
            "str": "'\\ud800#'",
            "Cat": "Kitten(weeks=#)",
            "Any": ("{1: 'a'}", "{'a': {1, 2}}", "{'a': Decimal(1)}"),
            "str | UUID": ("UUID(int=1)", "str(UUID(int=1))"),
            "dict[tuple[int, int], int]": "{(#, 0): 1}",
            "np.ndarray": "np.array([[#], 'a'], dtype=object)",
            "pd.DataFrame": "pd.DataFrame({'a': [#, 'x']})",
        },
        Storage.REJECTED_VALUE,
    ),
    Kind("Job", ("Job(name='a', dry_run=True)",), Storage.REJECTED_VALUE, loses="dry_run"),
    Kind("Session", _counted("Session(user='a').with_token('t#')"), is_object=True, loses="_token"),
]

LOOKALIKES = [
    Kind("Any", variants, Storage.NO_TYPE)
    for variants in (
        ("1", "1.0", "True", "'1'", "Decimal(1)", "Level.LOW", "np.int64(1)"),
        ("[1, 2]", "(1, 2)", "{1, 2}", "deque([1, 2])", "Point(1, 2)", "range(1, 3)", "np.array([1, 2])"),
        ("{'content': 1}", "Box(1)", "Crate(1)", "Parcel(content=1)", "SimpleNamespace(content=1)"),
        ("{1: 'a'}", "{'1': 'a'}"),
        ("re.compile('a')", "re.compile('a', re.IGNORECASE)"),
        ("'a'", "b'a'", "Path('a')", "bytearray(b'a')"),
        ("{'a': [1]}.values()", "{'a': [2]}.values()", "{'a': [1]}.items()", "{'a': [1]}.keys()"),
    )
]

GROUPS = (SCALARS, CONTAINERS, RECORDS, ARRAYS, ITERATORS, OBJECTS, AWKWARD, LOOKALIKES)

WRAPPERS = (
    Kind("list[#]", ("[#]",)),
    Kind("tuple[int, #]", ("(0, #)",)),
    Kind("dict[str, #]", ("{'key': #}",)),
    Kind("deque[#]", ("deque([#], maxlen=4)",)),
    Kind("Box[#]", ("Box(#)",)),
    Kind("Parcel[#]", ("Parcel[@].model_construct(content=#)",)),
    Kind("Crate", ("Crate(#)",), Storage.NO_TYPE),
    Kind("Any", ("SimpleNamespace(content=#)",), Storage.NO_TYPE),
    Kind("Plain", ("Plain(#)",), Storage.REJECTED_TYPE, is_object=True),
)
"""Containers with a place for any value. `#` is its expression or its annotation, and `@` its annotation."""


NOT_SENT = re.compile(r"\b(bytes|PurePosixPath|Access|np\.float\d+)\b")
"""A sender declares no type, and without one some values of these kinds are rejected, or skipped by the receiver."""


def is_sendable(kind: Kind) -> bool:
    """Whether its values must arrive as messages."""
    return kind.storage == Storage.KEPT and kind.loses is None and not NOT_SENT.search(kind.annotation)


def wrapped(kind: Kind, wrapper: Kind) -> Kind:
    """The values of a kind, each inside a container."""
    code = wrapper.variants[0].replace("@", kind.annotation if kind.storage == Storage.KEPT else "Any")
    annotation, storage = wrapper.annotation.replace("#", kind.annotation), max(kind.storage, wrapper.storage)
    if storage == Storage.REJECTED_TYPE and "Parcel[" in annotation and re.search(r"\b(list|dict|deque)\[", annotation):
        storage = Storage.REJECTED_VALUE  # the model allows arbitrary types, and an empty collection can be stored
    return replace(
        kind,
        annotation=annotation,
        variants=tuple(code.replace("#", variant) for variant in kind.variants),
        storage=storage,
        is_object=kind.is_object or wrapper.is_object,
    )


def kinds(storage: Storage = Storage.NO_TYPE, *, iterators: bool = True) -> st.SearchStrategy[Kind]:
    """Kinds that are at least as storable as `storage`, inside up to two containers."""

    def fits(kind: Kind) -> bool:
        is_lossy = kind.loses is not None and storage == Storage.KEPT
        return kind.storage <= storage and not is_lossy and (iterators or not kind.is_iterator)

    def nested(kind: Kind, wrappers: list[Kind]) -> Kind:
        for wrapper in wrappers:
            kind = wrapped(kind, wrapper)
        return kind

    groups = [found for group in GROUPS if (found := list(filter(fits, group)))]
    wrappers = st.lists(st.sampled_from(list(filter(fits, WRAPPERS))), max_size=2)
    return st.builds(nested, st.sampled_from(groups).flatmap(st.sampled_from), st.one_of(st.just([]), wrappers))
