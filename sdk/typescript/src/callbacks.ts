import { Buffer } from "node:buffer";
import { Webhook } from "standardwebhooks";
import type { CallbackEvent } from "./types.js";

export interface CallbackOptions {
  /** The caller's callback secret. The default is CALLBACK_SECRET. */
  secret?: string;
  /** Replaces the secret. For a public key, pass a WebhookAsymmetric of the library standardwebhooks. */
  verifier?: Pick<Webhook, "verify">;
}

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

const MAX_BODY = 1 << 20;

/**
 * Returns a handler for the callback URL. It verifies the signature, and answers Countersign's challenge.
 * If onEvent fails, the response is 500, so the callback comes again.
 */
export function callbackHandler(
  onEvent: (event: CallbackEvent) => unknown,
  { secret = process.env.CALLBACK_SECRET, verifier }: CallbackOptions = {},
): (request: Request) => Promise<Response> {
  if (!verifier && !secret?.trim()) throw new TypeError("Set CALLBACK_SECRET or the option secret.");
  const webhook = verifier ?? new Webhook(secret!.trim());
  return async (request) => {
    if (typeof request.headers?.get !== "function") {
      throw new TypeError("This handler takes a Request of fetch. For Express or Node's own server, wrap it in nodeListener.");
    }
    if (request.method !== "POST") return new Response(null, { status: 405, headers: { Allow: "POST" } });
    const body = await readBounded(request.body ?? []);
    if (!body) return new Response(null, { status: 413 });
    let event: CallbackEvent | { type: "endpoint.verification" | "endpoint.test"; data: { challenge?: string } };
    try {
      event = webhook.verify(body, Object.fromEntries(request.headers)) as typeof event;
    } catch {
      return new Response("The signature or its time is wrong.", { status: 401 });
    }
    if (event.type.startsWith("endpoint.")) return Response.json(event.data); // this repeats the challenge
    try {
      await onEvent(event as CallbackEvent);
      return new Response(null, { status: 204 });
    } catch (error) {
      console.error("Countersign will send this callback again, because its handler failed:", error);
      return new Response(null, { status: 500 });
    }
  };
}

/** Returns undefined if there are too many bytes. */
async function readBounded(chunks: Chunks): Promise<Buffer | undefined> {
  const read: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    size += chunk.length;
    if (size > MAX_BODY) return undefined;
    read.push(chunk);
  }
  return Buffer.concat(read);
}

/** The parts of Node's request and response that nodeListener uses. Users then need no types of Node. */
interface NodeRequest extends AsyncIterable<Uint8Array> {
  method?: string;
  headers: Record<string, string | string[] | undefined>;
  readableEnded: boolean;
  body?: unknown;
}

interface NodeResponse {
  writeHead(status: number, headers?: Record<string, string>): { end(body?: string): unknown };
}

/** Adapts a callbackHandler to Node's own server, and to Express. */
export function nodeListener(
  handler: (request: Request) => Promise<Response>,
): (request: NodeRequest, response: NodeResponse) => Promise<void> {
  return async (request, response) => {
    try {
      const result = await handler(toRequest(request));
      const text = await result.text();
      response.writeHead(result.status, Object.fromEntries(result.headers)).end(text);
    } catch (error) {
      console.error("Cannot read a callback of Countersign:", error);
      response.writeHead(500).end();
    }
  };
}

function toRequest(request: NodeRequest): Request {
  const url = "http://localhost/"; // the handler does not read it
  if (request.method !== "POST") return new Request(url);
  const raw = request.body instanceof Uint8Array ? request.body : undefined; // from express.raw()
  if (request.readableEnded && !raw) {
    throw new Error("A parser has already read the body. Add the callback's route before express.json().");
  }
  const headers = Object.entries(request.headers).filter(([name]) => name.startsWith("webhook-")) as [string, string][];
  return new Request(url, { method: "POST", headers, body: raw ?? request, duplex: "half" });
}
