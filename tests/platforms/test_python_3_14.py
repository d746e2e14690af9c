"""The stand-in for lazy imports, which the tests under Wine depend on, behaves as Python 3.15 does."""

import sys
from types import ModuleType

import pytest

from tests.platforms.python_3_14 import compile_lazily


def module_of(source):
    module = ModuleType("lazy_example")
    exec(compile_lazily(source, "lazy_example.py"), vars(module))
    return module


def test_a_missing_dependency_fails_only_the_function_that_uses_it():
    module = module_of("lazy import not_installed\ndef use(): return not_installed.thing")
    with pytest.raises(ModuleNotFoundError, match="not_installed"):
        module.use()


def test_the_module_itself_can_use_the_name():
    assert module_of("lazy from os import (\n    sep as mark,\n    name,\n)\nfound = mark").found == "/"


def test_other_modules_can_use_the_name():
    assert module_of("if True:\n    lazy from sys import path").path is sys.path


def test_two_modules_of_one_package_share_its_name():
    module = module_of("lazy import xml.sax\nlazy import xml.dom")
    assert (module.xml.sax.__name__, module.xml.dom.__name__) == ("xml.sax", "xml.dom")


def test_an_unknown_name_is_no_attribute():
    assert not hasattr(module_of("lazy import os"), "other")
