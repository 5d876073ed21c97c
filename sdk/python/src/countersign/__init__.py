"""Make approved calls through Countersign, and receive its callbacks."""

from ._callbacks import Reply, handle_callback, handle_callback_async
from ._clients import AsyncCountersign, Countersign
from ._errors import (
    APIError,
    CancelledError,
    CountersignError,
    DeniedError,
    ExpiredError,
    FailedError,
    GaveUpError,
    InDoubtError,
    NoResultError,
    TicketError,
)
from .types import Call, CallbackEvent, Filter, Question, Result, Ticket, TicketSummary

__all__ = [
    "APIError",
    "AsyncCountersign",
    "Call",
    "CallbackEvent",
    "CancelledError",
    "Countersign",
    "CountersignError",
    "DeniedError",
    "ExpiredError",
    "FailedError",
    "Filter",
    "GaveUpError",
    "InDoubtError",
    "NoResultError",
    "Question",
    "Reply",
    "Result",
    "Ticket",
    "TicketError",
    "TicketSummary",
    "handle_callback",
    "handle_callback_async",
]
