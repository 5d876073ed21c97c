import type { Problem, Result, Ticket } from "./types.js";

/** The base of this package's errors. */
export class CountersignError extends Error {
  override name = "CountersignError";
  /** The ticket as it was last seen, if there is one. */
  declare readonly ticket?: Ticket;

  constructor(message: string, ticket?: Ticket, options?: ErrorOptions) {
    super(message.replace(/\p{Cc}/gu, " "), options); // an approver's words must not forge a line of a log
    Object.defineProperty(this, "ticket", { value: ticket }); // not enumerable, so that logs leave out the call
  }
}

/** Countersign refused a request. That says nothing about the outcome of an earlier submit. */
export class APIError extends CountersignError {
  override name = "APIError";
  readonly status: number;
  /** The problem's code. It is undefined if the response is not from Countersign. */
  readonly code?: Problem["code"];
  readonly requestId?: string;
  declare readonly problem?: Problem;

  constructor(status: number, problem?: Problem, advice = "", ticket?: Ticket) {
    super(`${describeProblem(status, problem)} ${advice}`.trim(), ticket);
    this.status = status;
    this.code = problem?.code;
    this.requestId = problem?.request_id;
    Object.defineProperty(this, "problem", { value: problem });
  }
}

function describeProblem(status: number, problem?: Problem): string {
  if (!problem) return `The response (${status}) is not from Countersign. Check the URL.`;
  const items = (problem.errors ?? []).filter(({ detail }) => !problem.detail.endsWith(detail));
  const details = items.map(({ pointer, parameter, header, detail }) => `${pointer ?? parameter ?? header} ${detail}`);
  return `${problem.code} (${status}): ${[problem.detail, ...details].join("; ")} (request ${problem.request_id}).`;
}

/** The client stopped waiting or retrying. This is no outcome: the call may still be sent. */
export class GaveUpError extends CountersignError {
  override name = "GaveUpError";
}

/** The call took effect, but its response is truncated or missing. Do not submit it with a new key. */
export class NoResultError extends CountersignError {
  override name = "NoResultError";
  declare readonly ticket: Ticket;

  constructor(ticket: Ticket, why: string, options?: ErrorOptions) {
    super(`The call of ${ticket.id} took effect, but ${why}. Do not make it again.`, ticket, options);
  }
}

/** The ticket has ended, and its `took_effect` is not `yes`. */
export class TicketError extends CountersignError {
  override name = "TicketError";
  declare readonly ticket: Ticket;
  /** The upstream's response, if there is one and it could be read whole. */
  declare readonly result?: Result;

  constructor(ticket: Ticket, result?: Result) {
    const effect = ticket.took_effect === "no" ? "had no effect" : "may have taken effect, so do not make it again";
    const why = ticket.finding ? `A later finding says: ${ticket.finding.reason}` : `It ended as ${ticket.state}: ${ticket.reason}`;
    super(`The call of ${ticket.id} ${effect}. ${why}`, ticket);
    Object.defineProperty(this, "result", { value: result });
  }
}

/** An approver or a rule refused the call. */
export class DeniedError extends TicketError {
  override name = "DeniedError";
}

/** The call was not approved or not started in time. */
export class ExpiredError extends TicketError {
  override name = "ExpiredError";
}

/** The call was cancelled, or another ticket replaced it. */
export class CancelledError extends TicketError {
  override name = "CancelledError";
}

/** The call had no effect: the upstream refused it or was not reached, or an operator found that it failed. */
export class FailedError extends TicketError {
  override name = "FailedError";
}

/** The call may have taken effect. After an operator has resolved it, a rerun with the same key has the outcome. */
export class InDoubtError extends TicketError {
  override name = "InDoubtError";
}

const errorsByState = new Map([
  ["denied", DeniedError],
  ["expired", ExpiredError],
  ["cancelled", CancelledError],
  ["failed", FailedError],
  ["succeeded", FailedError], // an operator has corrected the outcome
  ["outcome_unknown", FailedError],
]);

/** Returns the error of a ticket that has ended, and whose `took_effect` is not `yes`. */
export function ticketError(ticket: Ticket, result?: Result): TicketError {
  const kind = ticket.took_effect === "no" ? errorsByState.get(ticket.state) : InDoubtError;
  return new (kind ?? TicketError)(ticket, result);
}
