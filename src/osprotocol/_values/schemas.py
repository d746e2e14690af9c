"""JSON Schemas of the types that can be stored."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

from pydantic.errors import PydanticInvalidForJsonSchema
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from osprotocol._redaction import OTHER_NAMES
from osprotocol._values import arrays, scalars
from osprotocol._values.nodes import Node, paths_of

_NUMPY_TYPES = {"bool": "boolean", "int": "integer", "uint": "integer", "float": "number", "str": "string"}


def json_schema(schema: Node, *, with_names: bool) -> dict[str, Any]:
    """The JSON Schema of a core schema; `with_names` adds `OTHER_NAMES` to objects whose fields have aliases."""
    try:
        return _Generator(with_names, is_lenient=False).generate(cast(Any, schema))
    except PydanticInvalidForJsonSchema:
        # Not at once: pydantic leaves such a part out of a union, and journals have digests of that schema.
        return _Generator(with_names, is_lenient=True).generate(cast(Any, schema))


class _Generator(GenerateJsonSchema):
    """Knows arrays and attrs classes. If it is lenient, a part that has no JSON Schema may be anything."""

    ignored_warning_kinds = GenerateJsonSchema.ignored_warning_kinds | {"non-serializable-default"}

    def __init__(self, with_names: bool, *, is_lenient: bool) -> None:
        super().__init__()
        self._with_names, self._is_lenient = with_names, is_lenient

    def handle_invalid_for_json_schema(self, schema: Any, error_info: str) -> JsonSchemaValue:
        return {} if self._is_lenient else super().handle_invalid_for_json_schema(schema, error_info)

    def is_instance_schema(self, schema: Any) -> JsonSchemaValue:
        cls = schema["cls"] if isinstance(schema["cls"], type) else object
        if (name := arrays.name_of(cls)) is not None:
            return {"type": "string", "format": "data-url", "description": f"A {name}, as a data URL."}
        if (name := scalars.name_of(cls)) is not None:
            kind = _NUMPY_TYPES.get(cls.__name__.rstrip("_0123456789")) if name == "numpy" else "string"
            return {} if kind is None else {"type": kind}
        if cls is SimpleNamespace or hasattr(cls, "__attrs_attrs__"):
            return {"type": "object", "additionalProperties": True}
        return super().is_instance_schema(schema)

    def default_schema(self, schema: Any) -> JsonSchemaValue:
        if arrays.name_of(type(schema.get("default"))) is not None:
            return self.generate_inner(schema["schema"])
        return super().default_schema(schema)

    def model_fields_schema(self, schema: Any) -> JsonSchemaValue:
        return self._named(super().model_fields_schema(schema), schema["fields"])

    def typed_dict_schema(self, schema: Any) -> JsonSchemaValue:
        return self._named(super().typed_dict_schema(schema), schema["fields"])

    def dataclass_args_schema(self, schema: Any) -> JsonSchemaValue:
        return self._named(super().dataclass_args_schema(schema), {one["name"]: one for one in schema["fields"]})

    def _named(self, made: JsonSchemaValue, fields: dict[str, Node]) -> JsonSchemaValue:
        properties, others = made.get("properties", {}), dict[str, str]()
        for name, field in fields.items() if self._with_names else ():
            alias = field.get("validation_alias", name)
            aliases = [path[0] for path in paths_of(alias) if len(path) == 1]
            keys = [*aliases, name, field.get("serialization_alias", name)]
            if (shown := next((key for key in keys if key in properties), None)) is not None:
                others |= {key: shown for key in keys if key not in properties}
        return made | {OTHER_NAMES: others} if others else made
