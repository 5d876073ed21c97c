import { Buffer } from "node:buffer";
import { CountersignError, NoResultError, ticketError } from "./errors.js";
import type { components } from "./schema.js";
import { readJSON, type Operation, type Transport } from "./transport.js";
import type { Result, Ticket } from "./types.js";

type Stored = components["schemas"]["Result"];

const DOWNLOAD_LIMIT = 300_000;
const ERROR_DOWNLOAD_LIMIT = 10_000;

/** Returns the response of a ticket that has ended, or throws unless its call took effect. */
export async function conclude(transport: Transport, operation: Operation, ticket: Ticket): Promise<Result> {
  if (ticket.took_effect !== "yes") {
    // The outcome is known, so a response that cannot be read must not delay or hide it.
    const deadline = Math.min(operation.deadline, performance.now() + ERROR_DOWNLOAD_LIMIT);
    const reading = ticket.send_state === "sent" ? readResult(transport, { ...operation, deadline }, ticket) : undefined;
    throw ticketError(ticket, await reading?.catch(() => undefined));
  }
  const result = await readResult(transport, operation, ticket);
  const looksFailed = ticket.error !== null || result.status >= 400;
  if (ticket.finding && looksFailed) throw new NoResultError(ticket, `its response (${result.status}) does not say so`);
  return result;
}

async function readResult(transport: Transport, operation: Operation, ticket: Ticket): Promise<Result> {
  const path = `/v1/tickets/${ticket.id}/result`;
  async function download<T>(query: string, read: (response: Response) => Promise<T | undefined>): Promise<T> {
    try {
      return await transport.send({ ...operation, advice: "" }, { path: path + query, limit: DOWNLOAD_LIMIT, read });
    } catch (cause) {
      if (!(cause instanceof CountersignError)) throw cause;
      throw new NoResultError(ticket, `its response cannot be read: ${cause.message.replace(/\.$/, "")}`, { cause });
    }
  }

  const stored = await download("", (response) => readJSON<Stored>(response, "status", "headers", "digest"));
  if (stored.truncated && ticket.method !== "HEAD") throw new NoResultError(ticket, "its response is truncated");

  const { status, body } = stored;
  const headers = joinHeaders(stored.headers);
  if (body !== undefined) return { status, headers, body, bytes: await download("?raw=true", readBytes), ticket };
  const bytes = new Uint8Array(Buffer.from(stored.body_base64 ?? "", "base64"));
  return { status, headers, body: bytes.length > 0 ? bytes : undefined, bytes, ticket };
}

async function readBytes(response: Response): Promise<Uint8Array | undefined> {
  return response.headers.has("AsyncResult") ? new Uint8Array(await response.arrayBuffer()) : undefined;
}

function joinHeaders(list: Stored["headers"]): Record<string, string> {
  const joined = new Map<string, string>();
  for (const { name, value } of list) {
    const earlier = joined.get(name.toLowerCase());
    joined.set(name.toLowerCase(), earlier === undefined ? value : `${earlier}, ${value}`);
  }
  return Object.fromEntries(joined);
}
