"""Generates the JSON Schema of a storable type from its pydantic core schema.

A *core schema* is pydantic's internal description of a type, a tree of dicts that are called *nodes* here.

Answers and inputs are checked against these schemas, and forms are built from them, in processes that may not have the
user's classes. pydantic's generator is extended to cover the classes that only this library can store, such as arrays.
On request, it also adds *extensions*: the ``x-`` keywords of `_values/schemas/reader.py`, which describe input that the
type accepts beyond its standard schema. Journals store digests of schemas without extensions, so that form must not
change.
"""

from enum import Flag
from types import SimpleNamespace
from typing import Any, cast

from pydantic.errors import PydanticInvalidForJsonSchema
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from osprotocol._values.frames import arrays, scalars
from osprotocol._values.schemas.reader import COMPUTED, CONVERTED, DECIMAL, OTHER_NAMES
from osprotocol._values.serialization.core_schemas import Node, alias_paths

_NUMPY_TYPES = {"bool": "boolean", "int": "integer", "uint": "integer", "float": "number", "str": "string"}
"""The JSON type of each numpy scalar class, by its name without the width: ``int`` for ``int64``."""


def json_schema(schema: Node, *, with_extensions: bool) -> dict[str, Any]:
    """Return the JSON Schema of a core schema. `with_extensions` adds our keywords, such as `OTHER_NAMES`."""
    try:
        return _SchemaGenerator(with_extensions, is_lenient=False).generate(cast(Any, schema))
    except PydanticInvalidForJsonSchema:
        # Be lenient only as a last resort. The strict generator drops such a part from a union instead of failing, and
        # journals hold digests of that schema.
        return _SchemaGenerator(with_extensions, is_lenient=True).generate(cast(Any, schema))


class _SchemaGenerator(GenerateJsonSchema):
    """pydantic's generator, extended for arrays, numpy and pandas scalars, namespaces and attrs classes.

    Each public method overrides a hook of pydantic's. A node of the type ``some-type`` goes to `some_type_schema`.

    Args:
        with_extensions: whether to add our own keywords.
        is_lenient: whether a part that has no JSON Schema accepts any value, instead of raising an error.
    """

    ignored_warning_kinds = GenerateJsonSchema.ignored_warning_kinds | {"non-serializable-default"}

    def __init__(self, with_extensions: bool, *, is_lenient: bool) -> None:
        super().__init__()
        self._with_extensions = with_extensions
        self._is_lenient = is_lenient

    def handle_invalid_for_json_schema(self, schema: Any, error_info: str) -> JsonSchemaValue:
        return {} if self._is_lenient else super().handle_invalid_for_json_schema(schema, error_info)

    def is_instance_schema(self, schema: Any) -> JsonSchemaValue:
        """Describe a class that pydantic can only test with `isinstance`, in the form in which it is stored."""
        cls = schema["cls"] if isinstance(schema["cls"], type) else object
        if (name := arrays.name_of(cls)) is not None:
            return {"type": "string", "format": "data-url", "description": f"A {name}, as a data URL."}
        # The name is "numpy" for any numpy scalar. The scalars of pandas are stored as strings.
        if (name := scalars.name_of(cls)) is not None:
            json_type = _NUMPY_TYPES.get(cls.__name__.rstrip("_0123456789")) if name == "numpy" else "string"
            # The empty schema allows any value.
            return {} if json_type is None else {"type": json_type}
        if cls is SimpleNamespace or hasattr(cls, "__attrs_attrs__"):
            return {"type": "object", "additionalProperties": True}
        return super().is_instance_schema(schema)

    def generate_inner(self, schema: Any) -> JsonSchemaValue:
        """Generate the schema of any node, with `CONVERTED` if it accepts input that the schema does not describe."""
        generated = super().generate_inner(schema)
        if self._with_extensions and self._accepts_undescribed_input(schema):
            return generated | {CONVERTED: True}
        return generated

    def _accepts_undescribed_input(self, node: Node) -> bool:
        """Return whether a node may accept input that its JSON Schema would reject, as a ``before`` validator may.

        A wrong True only makes checks against the schema less strict. A wrong False makes them reject valid input.
        """
        node_type = node.get("type")
        if node_type in ("function-before", "function-wrap", "function-plain"):
            module = str(getattr(node["function"]["function"], "__module__", ""))
            # The validators of pydantic's own types and of our documents match their schemas. Those from
            # pydantic.functional_validators are the exception.
            is_described = module.startswith("pydantic.") or module == "osprotocol.documents"
            return not is_described or module == "pydantic.functional_validators"
        if node_type == "str":
            config = self._config
            # Whitespace is stripped before the length and the pattern are checked.
            strips = node.get("strip_whitespace", config.str_strip_whitespace)
            has_rules = bool(node.keys() & {"max_length", "pattern"} or config.str_max_length)
            return bool((strips and has_rules) or node.get("coerce_numbers_to_str", config.coerce_numbers_to_str))
        if node_type == "enum":
            # A custom _missing_ accepts further values, and a Flag accepts combinations of its members.
            return bool(node["cls"]._missing_.__module__ != "enum" or issubclass(node["cls"], Flag))
        if node_type == "is-instance":  # numpy and pandas scalars also read null, as NaN or NaT.
            return isinstance(node["cls"], type) and scalars.name_of(node["cls"]) is not None
        if node_type in ("model-fields", "typed-dict", "dataclass-args"):
            fields = node["fields"].values() if isinstance(node["fields"], dict) else node["fields"]
            # An AliasPath reads a field from a nested object, which the schema does not show.
            return any(len(path) > 1 for field in fields for path in alias_paths(field.get("validation_alias", "")))
        # This is how `SkipValidation` looks: it accepts anything, but has the JSON Schema of the declared type.
        is_unvalidated = node_type == "any" and "pydantic_js_annotation_functions" in node.get("metadata", {})
        return (
            is_unvalidated
            # A named tuple, in either of pydantic's forms, is described as a list but also accepts an object.
            or node_type in ("call", "named-tuple")
            # A model's own `__init__` may convert its input, and ``on_error`` replaces or omits an invalid value.
            or bool(node.get("custom_init") or node.get("on_error"))
        )

    def decimal_schema(self, schema: Any) -> JsonSchemaValue:
        """Add `DECIMAL`, with the limits on digits, because the schema otherwise looks like that of ``float | str``."""
        generated = super().decimal_schema(schema)
        if not self._with_extensions:
            return generated
        digits = {"maxDigits": schema.get("max_digits"), "decimalPlaces": schema.get("decimal_places")}
        limits = {name: limit for name, limit in digits.items() if limit is not None}
        for variant in generated.get("anyOf", ()):
            if variant.get("type") == "number":
                variant[DECIMAL] = limits
        return generated

    def union_schema(self, schema: Any) -> JsonSchemaValue:
        """Remove `DECIMAL` from a union with a non-numeric member, where a string need not be a number."""
        generated = super().union_schema(schema)
        # A member is a node, or a pair of a node and its label.
        member_types = {
            (choice[0] if isinstance(choice, tuple) else choice).get("type") for choice in schema["choices"]
        }
        if member_types - {"decimal", "int", "float", "bool", "none"}:
            for variant in generated.get("anyOf", ()):
                variant.pop(DECIMAL, None)
        return generated

    def default_schema(self, schema: Any) -> JsonSchemaValue:
        """Leave a default out of the schema if it is an array or a frame."""
        if arrays.name_of(type(schema.get("default"))) is not None:
            return self.generate_inner(schema["schema"])
        return super().default_schema(schema)

    def model_fields_schema(self, schema: Any) -> JsonSchemaValue:
        generated = super().model_fields_schema(schema)
        return self._with_other_names(generated, schema["fields"]) | self._computed_extension(schema)

    def typed_dict_schema(self, schema: Any) -> JsonSchemaValue:
        return self._with_other_names(super().typed_dict_schema(schema), schema["fields"])

    def dataclass_args_schema(self, schema: Any) -> JsonSchemaValue:
        fields = {field["name"]: field for field in schema["fields"]}
        return self._with_other_names(super().dataclass_args_schema(schema), fields) | self._computed_extension(schema)

    def _computed_extension(self, node: Node) -> JsonSchemaValue:
        """Return the extension `COMPUTED`, with the names and aliases of a record's computed fields, or nothing."""
        if not self._with_extensions:
            return {}
        fields = node.get("computed_fields") or ()
        names = {name for field in fields for name in (field["property_name"], field.get("alias")) if name}
        return {COMPUTED: sorted(names)} if names else {}

    def _with_other_names(self, generated: JsonSchemaValue, fields: dict[str, Node]) -> JsonSchemaValue:
        """Add the extension `OTHER_NAMES`, which maps each other accepted key of a field to its key in the schema.

        A field ``user_id`` with the alias ``userId`` is the property ``userId``, and gets ``{"user_id": "userId"}``.
        """
        if not self._with_extensions:
            return generated
        properties = generated.get("properties", {})
        property_by_other_name: dict[str, str] = {}
        for name, field in fields.items():
            alias = field.get("validation_alias", name)
            aliases = [path[0] for path in alias_paths(alias) if len(path) == 1]
            keys = [*aliases, name, field.get("serialization_alias", name)]
            if (property_name := next((key for key in keys if key in properties), None)) is not None:
                property_by_other_name |= {key: property_name for key in keys if key not in properties}
        return generated | {OTHER_NAMES: property_by_other_name} if property_by_other_name else generated
