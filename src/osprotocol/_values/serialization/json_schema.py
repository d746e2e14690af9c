"""JSON Schemas of the types that can be stored."""

from __future__ import annotations

from enum import Flag
from types import SimpleNamespace
from typing import Any, cast

from pydantic.errors import PydanticInvalidForJsonSchema
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from osprotocol._values.frames import arrays, scalars
from osprotocol._values.schemas.reader import COMPUTED, CONVERTED, DECIMAL, OTHER_NAMES
from osprotocol._values.serialization.core_schemas import Node, paths_of

_NUMPY_TYPES = {"bool": "boolean", "int": "integer", "uint": "integer", "float": "number", "str": "string"}


def json_schema(schema: Node, *, with_names: bool) -> dict[str, Any]:
    """The JSON Schema of a core schema; `with_names` adds `OTHER_NAMES` and our other marks, which no digest covers."""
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

    def generate_inner(self, schema: Any) -> JsonSchemaValue:
        made = super().generate_inner(schema)
        return made | {CONVERTED: True} if self._with_names and self._converts(schema) else made

    def _converts(self, node: Node) -> bool:
        kind = node.get("type")
        if kind in ("function-before", "function-wrap", "function-plain"):
            module = str(getattr(node["function"]["function"], "__module__", ""))
            is_described = module.startswith("pydantic.") or module == "osprotocol.documents"
            return not is_described or module == "pydantic.functional_validators"
        if kind == "str":
            config = self._config
            strips = node.get("strip_whitespace", config.str_strip_whitespace)
            has_rules = bool(node.keys() & {"max_length", "pattern"} or config.str_max_length)
            return bool((strips and has_rules) or node.get("coerce_numbers_to_str", config.coerce_numbers_to_str))
        if kind == "enum":
            return bool(node["cls"]._missing_.__module__ != "enum" or issubclass(node["cls"], Flag))
        if kind == "is-instance":  # null is NaN or NaT
            return isinstance(node["cls"], type) and scalars.name_of(node["cls"]) is not None
        if kind in ("model-fields", "typed-dict", "dataclass-args"):
            fields = node["fields"].values() if isinstance(node["fields"], dict) else node["fields"]
            return any(len(path) > 1 for one in fields for path in paths_of(one.get("validation_alias", "")))
        is_unvalidated = kind == "any" and "pydantic_js_annotation_functions" in node.get("metadata", {})
        return (
            is_unvalidated or kind in ("call", "named-tuple") or bool(node.get("custom_init") or node.get("on_error"))
        )

    def decimal_schema(self, schema: Any) -> JsonSchemaValue:
        made = super().decimal_schema(schema)
        digits = {"maxDigits": schema.get("max_digits"), "decimalPlaces": schema.get("decimal_places")}
        limits = {name: most for name, most in digits.items() if most is not None}
        for variant in made.get("anyOf", ()) if self._with_names else ():
            if variant.get("type") == "number":
                variant[DECIMAL] = limits
        return made

    def union_schema(self, schema: Any) -> JsonSchemaValue:
        """Beside another type, the text of a Decimal may be any text."""
        made = super().union_schema(schema)
        kinds = {(one[0] if isinstance(one, tuple) else one).get("type") for one in schema["choices"]}
        for variant in made.get("anyOf", ()) if kinds - {"decimal", "int", "float", "bool", "none"} else ():
            variant.pop(DECIMAL, None)
        return made

    def default_schema(self, schema: Any) -> JsonSchemaValue:
        if arrays.name_of(type(schema.get("default"))) is not None:
            return self.generate_inner(schema["schema"])
        return super().default_schema(schema)

    def model_fields_schema(self, schema: Any) -> JsonSchemaValue:
        return self._named(super().model_fields_schema(schema), schema["fields"]) | self._computed(schema)

    def typed_dict_schema(self, schema: Any) -> JsonSchemaValue:
        return self._named(super().typed_dict_schema(schema), schema["fields"])

    def dataclass_args_schema(self, schema: Any) -> JsonSchemaValue:
        fields = {one["name"]: one for one in schema["fields"]}
        return self._named(super().dataclass_args_schema(schema), fields) | self._computed(schema)

    def _computed(self, node: Node) -> JsonSchemaValue:
        fields = node.get("computed_fields") or () if self._with_names else ()
        names = {name for one in fields for name in (one["property_name"], one.get("alias")) if name}
        return {COMPUTED: sorted(names)} if names else {}

    def _named(self, made: JsonSchemaValue, fields: dict[str, Node]) -> JsonSchemaValue:
        properties, others = made.get("properties", {}), dict[str, str]()
        for name, field in fields.items() if self._with_names else ():
            alias = field.get("validation_alias", name)
            aliases = [path[0] for path in paths_of(alias) if len(path) == 1]
            keys = [*aliases, name, field.get("serialization_alias", name)]
            if (shown := next((key for key in keys if key in properties), None)) is not None:
                others |= {key: shown for key in keys if key not in properties}
        return made | {OTHER_NAMES: others} if others else made
