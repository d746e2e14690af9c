import pytest

from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import (
    CallDetails,
    Fingerprint,
    IdenticalCall,
    IdentityDigests,
    IdentityFlags,
    PassedArgument,
    format_fingerprint,
    pack_parts,
    parse_details,
    parse_fingerprint,
    unpack_parts,
    with_details,
)

ALL = "0123456789abcdef"
FLAGS = IdentityFlags(is_opaque=True, has_iterators=True)
FINGERPRINTS = {
    ALL: Fingerprint(ALL),
    f"{ALL}~": Fingerprint(ALL, identity=IdentityDigests()),
    f"{ALL}aaaaa111111~k/s": Fingerprint(ALL, "aaaaa111111", IdentityDigests("k", "s")),
    f"{ALL}~//t////oi/p": Fingerprint(ALL, identity=IdentityDigests(text="t", flags=FLAGS, private="p")),
    f"{ALL}aaaaa111111.r": Fingerprint(ALL, "aaaaa111111", rules="r"),
    f"{ALL}~/": Fingerprint(ALL, identity=IdentityDigests(), start_key=""),
    f"{ALL}~k/key": Fingerprint(ALL, identity=IdentityDigests("k"), start_key="key"),
}
DETAILS = {
    "": CallDetails(),
    "@(": CallDetails({}),
    "@(lost": CallDetails({"lost": PassedArgument()}),
    "@(order currency=@#b1c8": CallDetails(
        {"order": PassedArgument(), "currency": PassedArgument(is_keyword=True)}, generated_values="b1c8"
    ),
    "@(order:1f0c@lost@#?": CallDetails({"order": PassedArgument(digest="1f0c")}, lost_race=True, generated_values="?"),
    "@k,1+,t,n,b,1,,,2": CallDetails(identical_calls=(IdenticalCall("k", "1+", "t", "n", "b", "1", "", "", "2"),)),
}


@pytest.mark.parametrize("text", FINGERPRINTS)
def test_a_fingerprint_has_its_stored_spelling(text):
    fields = FINGERPRINTS[text]
    assert (format_fingerprint(fields), parse_fingerprint(text, fields.start_key is not None)) == (text, fields)


@pytest.mark.parametrize("text", DETAILS)
def test_details_have_their_stored_spelling(text):
    assert (with_details(ALL, DETAILS[text]), parse_details(text)) == (ALL + text, DETAILS[text])


def test_parts_are_found_by_their_paths():
    parts = {"bbbbb": "222222", "aaaaa": "111111"}
    assert unpack_parts(pack_parts(parts.items())) == parts


def test_a_record_passes_on_details_that_it_does_not_know():
    stored = f"{ALL}~@unknown@lost"
    record = Recorded("step", "pay", stored)
    assert (record.digest, record.details.lost_race, record.stored_digest) == (f"{ALL}~", True, stored)


def test_unknown_details_outlast_a_reuse():
    record = Recorded("step", "pay", f"{ALL}~@unknown")
    record.add_generated_values("b1c8")
    assert record.stored_digest == f"{ALL}~@unknown@#b1c8"


def test_an_unknown_flag_counts_as_a_part_that_cannot_be_compared():
    assert parse_fingerprint(f"{ALL}~//////iz").identity.flags == FLAGS
