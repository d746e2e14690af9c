"""A field that encrypts itself stays encrypted in messages, payloads and excerpts; other fields stay as they were."""

import secrets
from dataclasses import dataclass
from datetime import UTC, date, datetime
from functools import partial
from inspect import signature
from typing import Annotated, Any, NamedTuple

import attrs
import pytest
from pydantic import (
    BaseModel,
    BeforeValidator,
    Field,
    PlainSerializer,
    RootModel,
    SecretStr,
    field_serializer,
    model_serializer,
)

from osprotocol._runtime.calls.argument_display import call_title, excerpt, with_serialized
from osprotocol._text.titles import Title
from osprotocol._values.json import decode
from osprotocol._values.redaction import MASK
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.tagged.exceptions import dump_exception, load_exception
from osprotocol.errors import InvalidValueError
from tests.values.sealing import Sealed, seal, unseal

IBAN = "DE02120300000000202051"
BORN = date(1987, 6, 5)


def seal_with_nonce(value):
    return f"{seal(value)}:{secrets.token_hex()}"


SealedDate = Annotated[date, BeforeValidator(unseal), PlainSerializer(seal_with_nonce, when_used="json")]


class Account(BaseModel):
    holder: str = "Ann"
    iban: Sealed = IBAN


@dataclass
class Slip:
    iban: Sealed = IBAN


@attrs.define
class Card:
    iban: Sealed = IBAN


class Pair(NamedTuple):
    iban: Sealed


class Customer(BaseModel):
    born: SealedDate
    main: Sealed | None
    others: list[Sealed]
    by_year: dict[int, Sealed]
    account: Account
    slip: Slip


class Ibans(RootModel[list[Sealed]]):
    pass


class Envelope(BaseModel):
    content: Any


class Payment(BaseModel):
    """Its own JSON has another notation for one field, and loses parts of two."""

    at: datetime
    card: str
    code: str = Field(pattern=r"^\d+$")
    iban: Sealed

    @field_serializer("at")
    def as_seconds(self, at):
        return at.timestamp()

    @field_serializer("card", "code")
    def as_stars(self, text):
        return "***" + text[-2:]


CUSTOMER = Customer(born=BORN, main=IBAN, others=[IBAN], by_year={2026: IBAN}, account=Account(), slip=Slip())
PAYMENT = Payment(at=datetime(2026, 1, 2, tzinfo=UTC), card="41111111", code="123", iban=IBAN)


def has_plain_text(stored):
    return IBAN in str(stored) or str(BORN) in str(stored)


@pytest.mark.parametrize("role", ["message", "answer", "editable", "shown", "reply"])
@pytest.mark.parametrize("value", [Account(), Slip(), Card(), CUSTOMER, Ibans([IBAN]), [Slip()]], ids=repr)
def test_a_value_without_a_declared_type_is_stored_encrypted_and_read_back(value, role):
    stored = dump_untyped(value, "value", role)
    assert not has_plain_text(stored)
    assert Codec(list[Slip] if isinstance(value, list) else type(value), "value").load(stored) == value


def test_a_model_in_a_field_without_a_type_stays_encrypted_in_a_message():
    with pytest.warns(RuntimeWarning, match="declare its type"):
        assert not has_plain_text(dump_untyped(Envelope(content=Account()), "value", "message"))


def test_a_model_that_encrypts_itself_as_a_whole_stays_encrypted_in_a_message():
    class Whole(BaseModel):
        iban: str

        @model_serializer
        def encrypted(self):
            return {"box": seal_with_nonce(self.iban)}

    assert decode(dump_untyped(Whole(iban=IBAN), "value", "message")).keys() == {"box"}


def test_a_message_keeps_the_values_of_fields_whose_serializers_do_not_encrypt():
    """Since the first release, a receiver has got these, whether it declares the class or not."""
    stored = dump_untyped(PAYMENT, "value", "message")
    assert decode(stored) == {"at": "2026-01-02T00:00:00Z", "card": "41111111", "code": "123", "iban": seal(IBAN)}
    assert Codec(Payment, "value").load(stored) == PAYMENT


def test_a_message_is_refused_if_its_field_cannot_be_encrypted():
    class Keyless(BaseModel):
        iban: Annotated[str, PlainSerializer(lambda text: {}["FIELD_KEYS"])]

    with pytest.raises(InvalidValueError, match="FIELD_KEYS"):
        dump_untyped(Keyless(iban=IBAN), "value", "message")


@pytest.mark.parametrize("value", [Account(), Slip(), CUSTOMER, [Envelope(content=Account())]], ids=repr)
def test_a_declared_exception_keeps_its_records_encrypted(value):
    lost = []
    state = dump_exception(LookupError("declined", value), lost)
    assert not has_plain_text(state)
    assert (load_exception(LookupError, state).args[1], lost) == (value, [])


def test_a_declared_exception_keeps_what_a_serializer_would_lose():
    lost = []
    assert load_exception(LookupError, dump_exception(LookupError(PAYMENT), lost)).args == (PAYMENT,)
    assert lost == []


def typed(one: Sealed = "", /, maybe: Sealed | None = None, *more: Sealed, many: list[Sealed] = (), **rest: Sealed):
    pass


def untyped(value):
    pass


@pytest.mark.parametrize(
    ("args", "kwargs"),
    [((IBAN,), {}), (("", IBAN), {}), (("", None, IBAN, IBAN), {}), ((), {"maybe": IBAN}), ((), {"many": [IBAN]}),
     ((), {"other": IBAN})],
)  # fmt: skip
def test_an_excerpt_has_each_argument_as_its_parameter_serializes_it(args, kwargs):
    found = excerpt(typed, args, kwargs)
    assert seal(IBAN) in str(found)
    assert not has_plain_text(found)


@pytest.mark.parametrize(
    "value", [Account(), Slip(), Card(), Pair(IBAN), CUSTOMER, {"all": [Slip()]}, Envelope(content=Slip())], ids=repr
)
def test_an_excerpt_has_each_record_as_its_class_serializes_it(value):
    found = excerpt(untyped, (value,), {})
    assert seal(IBAN) in str(found)
    assert not has_plain_text(found)


def test_an_excerpt_follows_a_partial_and_a_method():
    class Bank:
        def debit(self, cents: int, iban: "Sealed"):
            pass

    assert excerpt(partial(Bank().debit, 5), (IBAN,), {}) == {"iban": seal(IBAN)}


def test_an_excerpt_names_the_class_of_an_argument_that_does_not_have_its_declared_type():
    assert excerpt(typed, (), {"many": (IBAN,)}) == {"many": "<tuple>"}


def test_an_excerpt_does_not_consume_an_iterator_in_a_serialized_value():
    class Batch(BaseModel):
        iban: Sealed
        rows: Any

    batch = Batch(iban=IBAN, rows=iter([1, 2]))
    assert excerpt(untyped, (batch,), {})["value"]["iban"] == seal(IBAN)
    assert list(batch.rows) == [1, 2]


def test_an_excerpt_describes_binary_data_beside_an_encrypted_field():
    class Scan(BaseModel):
        iban: Sealed
        image: bytes

    found = excerpt(untyped, (Scan(iban=IBAN, image=b"\xff"),), {})["value"]
    assert (found["iban"], found["image"][:6]) == (seal(IBAN), "<bytes")


def test_a_serializer_cannot_reveal_a_secret_in_an_excerpt():
    class Login(BaseModel):
        word: SecretStr

        @model_serializer
        def as_url(self):
            return f"ann:{self.word.get_secret_value()}"

    assert excerpt(untyped, (Login(word=SecretStr("hunter2")),), {}) == {"value": f"ann:{MASK}"}


def test_an_excerpt_leaves_out_an_excluded_field():
    class Form(BaseModel):
        name: str
        iban: str = Field(exclude=True)

    assert excerpt(untyped, (Form(name="Ann", iban=IBAN),), {}) == {"value": {"name": "Ann"}}


def test_a_title_keeps_its_text():
    title = Title("step.title", "Debit {maybe}", list(signature(typed).parameters.values()), {})
    assert call_title(title, typed, (), {"maybe": IBAN}) == f"Debit {IBAN}"


def test_the_path_of_a_difference_ends_where_the_serialized_form_does():
    parts = {"account.holder": "Ann", f"account.balances.{IBAN}": 5, "cents": 7}
    forms = {"account": {"holder": "Ann", "balances": "sealed"}}
    assert with_serialized(parts, forms) == {"account.holder": "Ann", "account.balances": "sealed", "cents": 7}
