"""Gives classes the names under which tagged values store them, and finds a class by such a name.

A *tagged value* is JSON that names its class, as in ``{"$type": "shop.Order", ...}``; see `data.py`. A lookup never
imports a module, so stored data cannot cause code to be loaded. Only loaded classes are found.
"""

import sys
from collections.abc import Iterator
from typing import Any

from osprotocol._foundation.packages import is_installed

STAND_IN_MARKER = "__osp_stand_in__"
"""The attribute that marks a placeholder class, which has the name of another class only to show it in a log.

Lookups by name skip such classes.
"""


def stored_class_name(cls: type) -> str:
    """Return the name under which a class is stored: its module and its qualified name."""
    return f"{cls.__module__}.{cls.__qualname__}"


def subclass_named(name: str, *bases: type) -> Any:
    """Return the class with a stored name among `bases` and their loaded subclasses; None if there is none."""
    return next((cls for cls in _with_subclasses(bases) if stored_class_name(cls) == name), None)


def _with_subclasses(bases: tuple[type, ...]) -> Iterator[type]:
    """Yield some classes and all their loaded subclasses, breadth-first, except those marked with `STAND_IN_MARKER`."""
    pending, seen = list(bases), set[int]()
    for cls in pending:  # The list grows during the loop.
        yield cls
        subclasses: list[type] = type.__subclasses__(cls)
        # Python lists subclasses in the order of their definition. Reverse that, so that the newest definition of a
        # name is found first.
        unseen = [
            subclass
            for subclass in reversed(subclasses)
            if id(subclass) not in seen and STAND_IN_MARKER not in vars(subclass)
        ]
        seen.update(map(id, unseen))
        pending += unseen


def class_named(name: str) -> Any:
    """Return the loaded class that has a stored name.

    Raises:
        LookupError: no such class is loaded.
    """
    # Python 3.13 defines the path classes in pathlib._local, and other versions in pathlib.
    module, _, class_name = name.replace("pathlib._local.", "pathlib.").rpartition(".")
    module_attribute = getattr(sys.modules.get(module), class_name, None)
    if isinstance(module_attribute, type):
        return module_attribute
    # A nested or local class is not an attribute of its module, so search all loaded classes.
    cls = subclass_named(name, object) or _find_script_or_imported_class(name)
    if cls is None:
        raise LookupError(f"the class {name} is not loaded")
    return cls


def _find_script_or_imported_class(name: str) -> type | None:
    """Find a class whose file one process ran as a script and another imported; None if there is no clear match.

    The class is ``__main__.Order`` in the first process, and ``shop.Order`` in the second. An imported name matches the
    class of that name in ``__main__``. A name in ``__main__`` matches if exactly one class outside of installed
    packages has its qualified name. Only names are compared, so an unrelated class of the same name may match.
    """
    qualname = name.removeprefix("__main__.")
    # The name is not in ``__main__``: the class was imported where it was stored, and may be in the script here.
    if qualname == name:
        main_class = getattr(sys.modules.get("__main__"), name.rpartition(".")[2], None)
        return main_class if isinstance(main_class, type) else None
    # The class was in the script where it was stored, and may have been imported here.
    candidates = [cls for cls in _with_subclasses((object,)) if cls.__qualname__ == qualname]
    candidates = [cls for cls in candidates if not is_installed(str(cls.__module__))]
    return candidates[0] if len(candidates) == 1 else None
