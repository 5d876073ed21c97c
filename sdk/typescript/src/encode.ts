import { Buffer } from "node:buffer";
import type { Call, Filter } from "./types.js";

/** Returns the body of a submit. */
export function encodeCall(call: Call): string {
  const { body } = call;
  if (body instanceof URLSearchParams) return withBytes(call, Buffer.from(String(body)), "application/x-www-form-urlencoded");
  if (typeof body === "string") return withBytes(call, Buffer.from(body), "application/json");
  if (body instanceof ArrayBuffer) return withBytes(call, Buffer.from(body));
  if (ArrayBuffer.isView(body)) return withBytes(call, Buffer.from(body.buffer, body.byteOffset, body.byteLength));
  requireJSON(call);
  return JSON.stringify(call);
}

function withBytes(call: Call, bytes: Buffer, defaultType?: string): string {
  const typed = Object.keys(call.headers ?? {}).some((name) => name.toLowerCase() === "content-type");
  const headers = defaultType && !typed ? { ...call.headers, "Content-Type": defaultType } : call.headers;
  return encodeCall({ ...call, headers, body: undefined, body_base64: bytes.toString("base64") } as Call);
}

/** Refuses the values that JSON.stringify would silently turn into null or {}, such as NaN, a Map or a FormData. */
function requireJSON(value: unknown): void {
  const number = value instanceof Date ? value.getTime() : value;
  if (typeof number === "number" && !Number.isFinite(number)) throw new TypeError(`JSON cannot hold the value ${value}.`);
  if (typeof value !== "object" || value === null || "toJSON" in value) return;
  if (Symbol.toStringTag in value) throw new TypeError(`JSON cannot hold a ${value[Symbol.toStringTag]}. Convert it first.`);
  for (const item of Array.isArray(value) ? value : Object.values(value)) requireJSON(item);
}

/** Returns an idempotency key as a Structured Fields string. That holds only ASCII, so the rest is percent-encoded. */
export function encodeKey(key: string | undefined): string {
  if (!key) throw new TypeError("idempotencyKey is required. Derive it from your own data, so that a rerun makes no second call.");
  return JSON.stringify(String(key).replace(/[^ -~]+/g, encodeURIComponent));
}

/** Returns the query of a list. */
export function encodeFilter(filter: Filter): URLSearchParams {
  const given = Object.entries(filter).filter(([, value]) => value !== undefined && value !== null);
  return new URLSearchParams(given.map(([name, value]): [string, string] => [name, value instanceof Date ? value.toISOString() : String(value)]));
}
