"""Compare the TypedDicts with openapi.yaml."""

from pathlib import Path
from types import UnionType
from typing import Literal, Union, get_args, get_origin, get_type_hints, is_typeddict

import pytest
import yaml

from countersign import types

CONTRACT = yaml.safe_load((Path(__file__).parents[3] / "openapi.yaml").read_text(encoding="utf-8"))
SCHEMAS = CONTRACT["components"]["schemas"]
KINDS = {str: "string", int: "integer", bool: "boolean", list: "array", dict: "object", type(None): "null"}


def parts(schema):
    """Yield a schema, and those that it refers to or combines."""
    yield schema
    if "$ref" in schema:
        yield from parts(SCHEMAS[schema["$ref"].split("/")[-1]])
    for part in schema.get("allOf", []) + schema.get("oneOf", []):
        yield from parts(part)


def fields(schema):
    return {name: field for part in parts(schema) for name, field in part.get("properties", {}).items()}


def required(schema):
    return {name for part in parts(schema) for name in part.get("required", [])}


def kinds_of_schema(schema):
    given = [part["type"] for part in parts(schema) if "type" in part]
    return {kind for kinds in given for kind in ([kinds] if isinstance(kinds, str) else kinds)}


def kinds_of_hint(hint):
    origin = get_origin(hint) or hint
    if origin in (Union, UnionType):
        return {kind for part in get_args(hint) for kind in kinds_of_hint(part)}
    if origin is Literal:
        return {"string"}
    return {"object" if is_typeddict(hint) else KINDS[origin]}


@pytest.mark.parametrize(
    ("typed", "schema", "left_out"),
    [
        (types.TicketSummary, SCHEMAS["TicketSummary"], set()),
        (
            types.Ticket,
            SCHEMAS["Ticket"],
            {"call", "your_vote", "result", "result_omitted"},
        ),  # for people, or on request
        (types.Question, SCHEMAS["Question"], set()),
        (types.Finding, SCHEMAS["Finding"], set()),
        (types.CallbackEvent, SCHEMAS["CallbackEvent"], set()),
        (types.CallbackData, SCHEMAS["CallbackEvent"]["properties"]["data"], set()),
    ],
)
def test_responses_have_the_fields_of_the_contract(typed, schema, left_out):
    wanted = {name: kinds_of_schema(field) for name, field in fields(schema).items() if name not in left_out}
    assert {name: kinds_of_hint(hint) for name, hint in get_type_hints(typed).items()} == wanted
    assert typed.__required_keys__ - {"took_effect"} == required(schema)  # only old releases lack took_effect


def test_a_call_has_the_fields_of_a_submit():
    assert set(get_type_hints(types.Call)) == set(fields(SCHEMAS["SubmitRequest"])) - {"body_base64"}
    assert types.Call.__required_keys__ == required(SCHEMAS["SubmitRequest"])


def test_a_filter_has_the_parameters_of_a_list():
    names = {parameter.get("name") for parameter in CONTRACT["paths"]["/v1/tickets"]["get"]["parameters"]}
    assert set(get_type_hints(types.Filter)) == names - {None, "page_token", "wait", "waiting_for"}
