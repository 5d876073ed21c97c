import type { components, operations } from "./schema.js"; // npm ci generates it from openapi.yaml

type Schemas = components["schemas"];

export type CallbackEvent = Schemas["CallbackEvent"];
export type Problem = Schemas["Problem"];
export type Question = Schemas["Question"];
export type Ticket = Schemas["Ticket"];
export type TicketSummary = Schemas["TicketSummary"];

/** An HTTP call to be approved and sent. */
export interface Call extends Omit<Schemas["SubmitRequest"], "body" | "body_base64" | "not_before"> {
  /** A string, bytes and URLSearchParams are sent as they are. Any other value is sent as JSON. */
  body?: unknown;
  /** The earliest time to send the call. */
  not_before?: string | Date;
}

type ListQuery = NonNullable<operations["listTickets"]["parameters"]["query"]>;

/** Selects the tickets of a list. */
export interface Filter extends Omit<ListQuery, "fields" | "page_token" | "wait" | "state" | `created_${string}`> {
  state?: string | string[];
  created_after?: string | Date;
  created_before?: string | Date;
}

/** The upstream's response to a call that took effect. */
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
