import { encodeCall, encodeFilter, encodeKey } from "./encode.js";
import { APIError } from "./errors.js";
import { conclude } from "./result.js";
import type { components } from "./schema.js";
import { begin, pause, readJSON, Transport, type ClientOptions, type Operation, type RequestOptions } from "./transport.js";
import type { Call, Filter, Question, Result, Ticket, TicketSummary } from "./types.js";

export interface SubmitOptions extends RequestOptions {
  /** Names this call, as in `refund-${charge}`. A rerun with the same key gets the same ticket. */
  idempotencyKey: string;
}

export interface WaitOptions extends RequestOptions {
  /** Gets each question of an approver once. It returns the answer, or nothing to leave that to a person. */
  onQuestion?: (question: Question, ticket: Ticket) => string | void | Promise<string | void>;
}

export interface CallOptions extends SubmitOptions, WaitOptions {}

const RERUN = "The call may still be sent. Run it again with the same idempotency key.";

const ticketPath = (id: string): string => `/v1/tickets/${encodeURIComponent(id)}`;
const readTicket = (response: Response): Promise<Ticket | undefined> => readJSON(response, "id", "done", "version");
const isConflict = (error: unknown): boolean => error instanceof APIError && error.status === 409;

/** A client of one caller. */
export class Countersign {
  readonly #transport: Transport;

  constructor(options: ClientOptions = {}) {
    this.#transport = new Transport(options);
  }

  /** Submits a call, waits for its end, and returns the upstream's response. It throws unless the call took effect. */
  async call<Body = unknown>(call: Call, options: CallOptions): Promise<Result<Body>> {
    const operation = begin(options ?? {}, RERUN);
    const submitted = await this.#submit(operation, call, options?.idempotencyKey);
    const ticket = await this.#follow(operation, submitted, options);
    return (await conclude(this.#transport, operation, ticket)) as Result<Body>;
  }

  /** Submits a call, and returns its ticket. That does not mean that the call was approved or sent. */
  async submit(call: Call, options: SubmitOptions): Promise<Ticket> {
    return this.#submit(begin(options ?? {}, RERUN), call, options?.idempotencyKey);
  }

  /** Returns the ticket once it has ended, in any way. Read its `took_effect`. */
  async wait(id: string, options: WaitOptions = {}): Promise<Ticket> {
    const operation = { ...begin(options, `The call of ${id} may still be sent.`), patient: true };
    return this.#follow(operation, await this.#get(operation, id), options);
  }

  /** Returns the ticket as it is now. */
  async get(id: string, options: RequestOptions = {}): Promise<Ticket> {
    return this.#get(begin(options), id);
  }

  /** Cancels a call. If the ticket is then not `done`, the call is already being sent, and ends with its real outcome. */
  async cancel(id: string, options: RequestOptions & { reason?: string } = {}): Promise<Ticket> {
    const body = JSON.stringify({ reason: options.reason });
    const operation = begin(options, `The call of ${id} may still be sent.`);
    return this.#transport.send(operation, { path: `${ticketPath(id)}/cancel`, body, read: readTicket });
  }

  /** Answers the question with the number `question`, or else the open one. */
  async answer(id: string, answer: string, options: RequestOptions & { question?: number } = {}): Promise<Ticket> {
    const operation = begin(options);
    const question = options.question ?? (await this.#get(operation, id)).question?.number ?? 1;
    try {
      return await this.#answer(operation, id, question, answer);
    } catch (error) {
      if (!isConflict(error)) throw error;
      const ticket = await this.#get(operation, id); // an attempt whose response was lost may have arrived
      if (ticket.question?.number === question && ticket.question.answer === answer) return ticket;
      throw error;
    }
  }

  /** Yields the caller's tickets, newest first, from all pages. The timeout applies to each page. */
  async *list(filter: Filter = {}, options: RequestOptions = {}): AsyncGenerator<TicketSummary, void, void> {
    const query = encodeFilter(filter);
    const read = (response: Response) => readJSON<components["schemas"]["TicketList"]>(response, "items", "next_page_token");
    for (;;) {
      const page = await this.#transport.send(begin(options), { path: `/v1/tickets?${query}`, read });
      yield* page.items;
      if (!page.next_page_token) return;
      query.set("page_token", page.next_page_token);
    }
  }

  #submit(operation: Operation, call: Call, key?: string): Promise<Ticket> {
    const headers = { "Idempotency-Key": encodeKey(key) };
    return this.#transport.send(operation, { path: "/v1/tickets", headers, body: encodeCall(call), read: readTicket });
  }

  #get(operation: Operation, id: string): Promise<Ticket> {
    return this.#transport.send(operation, { path: ticketPath(id), read: readTicket });
  }

  /** The number makes a retry safe: it cannot answer a newer question. */
  #answer(operation: Operation, id: string, question: number | undefined, answer: string): Promise<Ticket> {
    const body = JSON.stringify({ question, answer });
    return this.#transport.send(operation, { path: `${ticketPath(id)}/answers`, body, read: readTicket });
  }

  async #follow(operation: Operation, ticket: Ticket, { onQuestion }: WaitOptions): Promise<Ticket> {
    operation.patient = true;
    operation.advice = `The call of ${ticket.id} may still be sent. Wait again, or run it again with the same idempotency key.`;
    let handled: number | undefined;
    for (operation.ticket = ticket; !ticket.done; operation.ticket = ticket) {
      const question = ticket.state === "needs_info" ? ticket.question : null;
      if (onQuestion && question && question.number !== handled) {
        handled = question.number;
        const answer = await onQuestion(question, ticket);
        try {
          if (answer) await this.#answer(operation, ticket.id, question.number, answer);
        } catch (error) {
          if (!isConflict(error)) throw error; // a conflict means that the question is closed
        }
      }
      ticket = await this.#poll(operation, ticket, onQuestion !== undefined);
    }
    return ticket;
  }

  /** Waits up to 50 seconds for the ticket's end, or for any change. Many proxies time out after a minute. */
  async #poll(operation: Operation, ticket: Ticket, anyChange: boolean): Promise<Ticket> {
    const began = performance.now();
    const next = await this.#transport.send(operation, {
      path: `${ticketPath(ticket.id)}?wait=50s`,
      headers: anyChange ? { "If-None-Match": `"${ticket.version}"` } : {},
      limit: 80_000,
      read: async (response) => (response.status === 304 ? ticket : readTicket(response)),
    });
    const unchanged = !next.done && next.version === ticket.version;
    if (unchanged) await pause(operation, began + 1000 - performance.now()); // a server that shuts down does not wait
    return next;
  }
}
