import base64
import json
import re
from collections.abc import Mapping
from datetime import date
from urllib.parse import quote
from uuid import UUID

from .types import Call


def encode_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_convert).encode()


def _convert(value: object) -> object:
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"JSON cannot hold a {type(value).__name__}. Convert it, or pass the whole body as a str.")


def encode_call(call: Call) -> bytes:
    """Return the body of a submit."""
    body = call.get("body")
    headers = dict(call.get("headers") or {})
    media = next((value for name, value in headers.items() if name.lower() == "content-type"), None)
    if isinstance(body, str):
        body = body.encode()
        if not media:
            headers["Content-Type"] = "application/json"
    if isinstance(body, bytes | bytearray | memoryview):
        return encode_json({**call, "headers": headers, "body": None, "body_base64": base64.b64encode(body).decode()})
    if body is not None and media and "json" not in media.lower():
        raise TypeError(f"A body of the type {media} must be a str or bytes. For a form, use urllib.parse.urlencode.")
    return encode_json(call)


def encode_key(key: str) -> str:
    """Return a key as a Structured Fields string. That holds only ASCII, so the rest is percent-encoded."""
    if not key:
        raise ValueError(
            "idempotency_key is empty. Derive it from your own data, so that a rerun makes no second call."
        )
    return json.dumps(re.sub(r"[^ -~]+", lambda found: quote(found[0]), str(key)))


def encode_filter(filters: Mapping[str, object]) -> dict[str, str]:
    """Return the query of a list."""
    query = {}
    for name, value in filters.items():
        if isinstance(value, date):
            query[name] = value.isoformat()
        elif isinstance(value, Mapping):
            if len(value) != 1:
                raise ValueError(f"The filter {name} takes exactly one pair.")
            query[name] = "{}:{}".format(*next(iter(value.items())))
        elif isinstance(value, list | tuple | set):
            query[name] = ",".join(value)
        elif value is not None:
            query[name] = str(value)
    return query
