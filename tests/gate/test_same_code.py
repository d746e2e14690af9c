"""The proof that a commit changed only names and prose."""

import pytest

from tests.gate.same_code import is_same_code

SOURCE = '''
from shop import prices

def total(found, tax):
    """Of them."""
    net = sum(prices.of(one, exact=True) for one in found if one.kind == "sale")
    return net + tax if net > 0 else 0
'''


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("one", "line"),
        ("found", "lines"),
        ("total", "gross_price"),
        ("exact", "is_exact"),
        ("from shop ", "from shop.catalog "),
        ('"""Of them."""', "# The tax is not charged on refunds."),
        ("net + tax if", "(\n net + tax\n) if"),
    ],
)
def test_names_prose_and_layout_may_change(old, new):
    assert is_same_code(SOURCE, SOURCE.replace(old, new))


@pytest.mark.parametrize(
    ("old", "new"),
    [('"sale"', '"sales"'), ("> 0", ">= 0"), ("+ tax", "- tax"), ("if net", "if tax"), ("net", "tax"), ("net", "sum")],
)
def test_a_changed_literal_operator_or_variable_is_noticed(old, new):
    assert not is_same_code(SOURCE, SOURCE.replace(old, new))
