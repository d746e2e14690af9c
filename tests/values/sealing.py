"""The type of a field that encrypts itself."""

from typing import Annotated

from pydantic import BeforeValidator, PlainSerializer


def seal(value):
    return "sealed:" + str(value).encode().hex()


def unseal(value):
    is_sealed = isinstance(value, str) and value.startswith("sealed:")
    return bytes.fromhex(value.split(":")[1]).decode() if is_sealed else value


Sealed = Annotated[str, BeforeValidator(unseal), PlainSerializer(seal, when_used="json")]
