import type { components, operations } from "./schema.js"; // the build generates it from openapi.yaml

type Schemas = components["schemas"];

export type CallbackEvent = Schemas["CallbackEvent"];
export type Problem = Schemas["Problem"];
export type Question = Schemas["Question"];
export type Ticket = Omit<Schemas["Ticket"], "result" | "result_omitted" | "your_vote" | "call">; // the client never gets these
export type TicketSummary = Schemas["TicketSummary"];

/** An HTTP call to be approved and sent. */
export interface Call extends Omit<Schemas["SubmitRequest"], "query" | "headers" | "body" | "body_base64" | "not_before"> {
  query?: Record<string, string | number | boolean | string[] | undefined> | URLSearchParams;
  headers?: Record<string, string> | Headers;
  /** A string, bytes and URLSearchParams are sent as they are. Any other value is sent as JSON. */
  body?: unknown;
  /** The earliest time to send the call. */
  not_before?: string | Date;
}

type ListQuery = NonNullable<operations["listTickets"]["parameters"]["query"]>;

/** Selects the tickets of a list. */
export interface Filter extends Omit<ListQuery, "fields" | "page_token" | "wait" | "state" | "metadata" | `created_${string}`> {
  /** One pair, as "invoice:12" or { invoice: "12" }. */
  metadata?: string | Record<string, string>;
  state?: string | string[];
  created_after?: string | Date;
  created_before?: string | Date;
}

/** The upstream's response. */
export interface Result<Body = unknown> {
  status: number;
  /** The headers, by their names in lower case. */
  headers: Record<string, string>;
  /** JSON is parsed, other text is a string, and binary data is a Uint8Array. An empty body is undefined. */
  body: Body;
  /** The exact body. Read integers above 2^53 from it, because JavaScript rounds them. */
  bytes: Uint8Array;
  ticket: Ticket;
}
