import { Buffer } from "node:buffer";
import type { Call, Filter } from "./types.js";

/** Returns the body of a submit. */
export function encodeCall(call: Call): string {
  const headers = call.headers instanceof Headers ? Object.fromEntries(call.headers) : { ...call.headers };
  const query = call.query instanceof URLSearchParams ? groupQuery(call.query) : call.query;
  const type = Object.entries(headers).find(([name]) => name.toLowerCase() === "content-type")?.[1];
  const [bytes, defaultType] = bytesOf(call.body);
  if (!bytes && call.body != null && !/json/i.test(type ?? "json")) {
    throw new TypeError(`A body of the type ${type} must be a string, bytes or URLSearchParams.`);
  }
  if (defaultType && !type) headers["Content-Type"] = defaultType;
  const submit = { ...call, headers, query, ...(bytes && { body: undefined, body_base64: bytes.toString("base64") }) };
  requireJSON(submit, "call");
  return JSON.stringify(submit);
}

function groupQuery(query: URLSearchParams): Record<string, string[]> {
  return Object.fromEntries([...query.keys()].map((name) => [name, query.getAll(name)]));
}

/** Returns the bytes and the default Content-Type of a body that is sent as it is. */
function bytesOf(body: unknown): [Buffer?, string?] {
  if (body instanceof URLSearchParams) return [Buffer.from(String(body)), "application/x-www-form-urlencoded"];
  if (typeof body === "string") return [Buffer.from(body), "application/json"];
  if (body instanceof ArrayBuffer) return [Buffer.from(body)];
  return ArrayBuffer.isView(body) ? [Buffer.from(body.buffer, body.byteOffset, body.byteLength)] : [];
}

/** Refuses what JSON cannot hold. JSON.stringify would silently turn NaN into null, and a Map or a FormData into {}. */
function requireJSON(value: unknown, name: string): void {
  const refuse = (what: unknown): never => {
    throw new TypeError(`JSON cannot hold the ${what} in "${name}". Convert it, or pass the whole body as a string.`);
  };
  if (typeof value === "bigint" && !("toJSON" in BigInt.prototype)) refuse("BigInt");
  if (typeof value === "number" && !Number.isFinite(value)) refuse(value);
  if (value instanceof Date && Number.isNaN(value.getTime())) refuse(value);
  if (typeof value !== "object" || value === null || "toJSON" in value) return;
  if (Symbol.toStringTag in value) refuse(value[Symbol.toStringTag]);
  for (const [key, item] of Object.entries(value)) requireJSON(item, key);
}

/** Returns an idempotency key as a Structured Fields string. That holds only ASCII, so the rest is percent-encoded. */
export function encodeKey(key: string | undefined): string {
  if (!key) throw new TypeError("idempotencyKey is required. Derive it from your own data, so that a rerun makes no second call.");
  return JSON.stringify(String(key).replace(/[^ -~]+/g, encodeURIComponent));
}

/** Returns the query of a list. */
export function encodeFilter(filter: Filter): URLSearchParams {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(filter)) {
    if (value instanceof Date) query.set(name, value.toISOString());
    else if (name === "metadata" && value instanceof Object) query.set(name, onePair(value));
    else if (value != null) query.set(name, String(value));
  }
  return query;
}

function onePair(metadata: object): string {
  const pairs = Object.entries(metadata);
  if (pairs.length !== 1) throw new TypeError("The filter metadata takes exactly one pair.");
  return pairs[0].join(":");
}
