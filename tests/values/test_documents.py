"""`File` and `Link` as values, and what a payload says of them."""

import copy
import pickle

import pytest
from pydantic import AnyHttpUrl

from osprotocol import File, Link
from osprotocol._foundation import limits
from osprotocol._text.facts import facts_in
from osprotocol._values.attachments import attachment_of, describe_document, link_of
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import InvalidOptionError, InvalidValueError, LimitExceededError

PDF = File(b"%PDF-1.7\xff", "invoice.pdf")
DESCRIBED = {"$file": "invoice.pdf", "type": "application/pdf", "size": 1_200_000, "sha256": "a" * 64}


@pytest.mark.parametrize("value", [PDF, Link("https://example.com/a b?c=ü"), [PDF, "text", None]])
def test_a_document_comes_back_from_storage(value):
    codec = Codec(File | Link | list[File | str | None], "value")
    assert codec.load(codec.dump(value)[0]) == value


@pytest.mark.parametrize("value", [PDF, Link("https://example.com", "Example")])
def test_a_document_can_be_copied_and_sent_to_a_step_process(value):
    assert pickle.loads(pickle.dumps(value)) == copy.deepcopy(value) == value


def test_a_file_whose_content_is_not_that_of_its_digest_is_rejected():
    with pytest.raises(InvalidValueError, match="sha256"):
        Codec(File, "value").validate({**PDF.to_json(), "data": "eA=="})


def test_a_file_over_the_limit_is_rejected(monkeypatch):
    monkeypatch.setattr(limits, "VALUE_BYTES", 3)
    with pytest.raises(LimitExceededError, match=r"file 'a\.txt'"):
        File(b"four", "a.txt")


@pytest.mark.parametrize("arguments", [("text", "a.txt"), (b"", " "), (b"", "\ud800"), (b"", "a", 7)], ids=range(4))
def test_a_file_says_which_argument_is_wrong(arguments):
    with pytest.raises(InvalidOptionError, match=r"^File\."):
        File(*arguments)


@pytest.mark.parametrize(
    "url",
    [
        "javascript:alert(1)",
        "data:text/html,x",
        "/runs",
        "example.com",
        "https://bank.example@other.example/",
        "https://bank.example/\u202efdp.exe",
        "java\nscript:alert(1)",
    ],
)
def test_only_a_web_address_is_a_link(url):
    with pytest.raises(InvalidOptionError, match=r"^Link\.url"):
        Link(url)
    assert link_of({"$link": url, "label": "Invoice"}) is None


def test_a_link_takes_a_url_of_pydantic():
    assert Link(AnyHttpUrl("https://example.com/a")).url == "https://example.com/a"


@pytest.mark.parametrize("value", [{**DESCRIBED, "amount": 5}, {"$link": "https://example.com", "amount": 5}])
def test_an_object_with_further_fields_is_data(value):
    assert describe_document(value) is None


def test_a_list_of_requests_names_a_file_in_one_fact():
    assert facts_in({"scan": DESCRIBED}) == [("Scan", "invoice.pdf (application/pdf, 1.2 MB)")]


@pytest.mark.parametrize(
    ("name", "safe"), [("../../.profile", "_.._.profile"), ("a\u202efdp.exe", "afdp.exe"), ("..", "file")]
)
def test_a_name_to_save_under_is_no_path(name, safe):
    assert attachment_of({**DESCRIBED, "$file": name}).safe_name == safe
