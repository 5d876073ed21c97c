import re
from typing import Any

from .types import Result, Ticket


class CountersignError(Exception):
    """The base of this package's errors."""

    ticket: Ticket | None
    """The ticket as it was last seen, if there is one."""

    def __init__(self, message: str, ticket: Ticket | None = None) -> None:
        super().__init__(re.sub(r"[\x00-\x1f\x7f-\x9f]", " ", message.strip()))  # words must not forge a line of a log
        self.ticket = ticket

    def __reduce__(self) -> tuple[Any, ...]:
        """Let a task queue pickle the error, whatever the arguments of its class are."""
        return _restore, (type(self), *self.args), self.__dict__


def _restore(kind: type[CountersignError], message: str) -> CountersignError:
    return kind.__new__(kind, message)


class APIError(CountersignError):
    """Countersign refused a request. That says nothing about the outcome of an earlier submit."""

    def __init__(self, status: int, problem: dict[str, Any], advice: str = "", ticket: Ticket | None = None) -> None:
        super().__init__(f"{_describe(status, problem)} {advice}", ticket)
        self.status = status
        self.problem = problem
        self.code: str | None = problem.get("code")
        """The problem's code. It is None if the response is not from Countersign."""
        self.request_id: str | None = problem.get("request_id")


def _describe(status: int, problem: dict[str, Any]) -> str:
    if not problem:
        return f"The response ({status}) is not from Countersign. Check the URL."
    details = [problem["detail"]]
    for item in problem.get("errors", []):
        if not problem["detail"].endswith(item["detail"]):
            details.append(f"{item.get('pointer') or item.get('parameter') or item.get('header')} {item['detail']}")
    return f"{problem['code']} ({status}): {'; '.join(details)} (request {problem['request_id']})."


class GaveUpError(CountersignError):
    """The client stopped waiting or retrying. This is no outcome: the call may still be sent."""


class NoResultError(CountersignError):
    """The call took effect, but its response is truncated or missing. Do not submit it with a new key."""

    ticket: Ticket

    def __init__(self, ticket: Ticket, why: str) -> None:
        super().__init__(f"The call of {ticket['id']} took effect, but {why}. Do not make it again.", ticket)


class TicketError(CountersignError):
    """The ticket has ended, and its took_effect is not yes."""

    ticket: Ticket

    def __init__(self, ticket: Ticket, result: Result | None = None) -> None:
        self.result = result
        """The upstream's response, if there is one and it could be read whole."""
        effect = "may have taken effect, so do not make it again"
        if ticket.get("took_effect") == "no":
            effect = "had no effect"
        why = f"It ended as {ticket['state']}: {ticket.get('reason', '')}"
        if finding := ticket.get("finding"):
            why = f"A later finding says: {finding['reason']}"
        super().__init__(f"The call of {ticket['id']} {effect}. {why}", ticket)


class DeniedError(TicketError):
    """An approver or a rule refused the call."""


class ExpiredError(TicketError):
    """The call was not approved or not started in time."""


class CancelledError(TicketError):
    """The call was cancelled, or another ticket replaced it."""


class FailedError(TicketError):
    """The call had no effect: the upstream refused it or was not reached, or an operator found that it failed."""


class InDoubtError(TicketError):
    """The call may have taken effect. After an operator has resolved it, a rerun with the same key has the outcome."""


_BY_STATE: dict[str, type[TicketError]] = {
    "denied": DeniedError,
    "expired": ExpiredError,
    "cancelled": CancelledError,
    "failed": FailedError,
    "succeeded": FailedError,  # an operator has corrected the outcome
    "outcome_unknown": FailedError,
}


def ticket_error(ticket: Ticket, result: Result | None) -> TicketError:
    """Return the error of a ticket that has ended, and whose took_effect is not yes."""
    kind = _BY_STATE.get(ticket["state"], TicketError) if ticket.get("took_effect") == "no" else InDoubtError
    return kind(ticket, result)
