import { setTimeout as sleep } from "node:timers/promises";
import { APIError, GaveUpError } from "./errors.js";
import type { Problem, Ticket } from "./types.js";

export interface ClientOptions {
  /** Countersign's address. The default is COUNTERSIGN_URL. */
  url?: string;
  /** The caller's key. The default is COUNTERSIGN_KEY. */
  key?: string;
  /** Allows plain http to another host, which exposes the key to the network. */
  allowHttp?: boolean;
  fetch?: typeof fetch;
}

export interface RequestOptions {
  /** Gives up when it aborts. That does not cancel the ticket. */
  signal?: AbortSignal;
  /** Gives up after so many milliseconds. That does not cancel the ticket. */
  timeout?: number;
}

/** What the requests of one method share. */
export interface Operation {
  signal?: AbortSignal;
  /** When to give up, as performance.now() counts. */
  deadline: number;
  /** Whether to retry until the deadline. Otherwise the retries of a request end after a minute. */
  patient: boolean;
  /** What an error says about the call. */
  advice: string;
  ticket?: Ticket;
}

export function begin({ signal, timeout }: RequestOptions, advice = ""): Operation {
  if (Number.isNaN(timeout)) throw new TypeError("timeout is not a number.");
  return { signal, deadline: performance.now() + (timeout ?? Infinity), patient: Number.isFinite(timeout), advice };
}

/** A request that is safe to repeat. */
export interface Exchange<T> {
  path: string;
  /** Makes the request a POST. */
  body?: string;
  headers?: Record<string, string>;
  /** The limit of one attempt, in milliseconds. */
  limit?: number;
  /** Reads a 2xx or a 304. It returns undefined for a response that is not from Countersign. */
  read: (response: Response) => Promise<T | undefined>;
}

type Attempt<T> = { value: T } | { status: number; problem?: Problem; retryAfter: number } | { lost: unknown };

const RETRY_PERIOD = 60_000;
const LONGEST_BACKOFF = 5_000;
const LONGEST_TIMER = 2 ** 31 - 1;

/** Sends requests to one Countersign, and retries them. */
export class Transport {
  readonly #url: string;
  readonly #key: string;
  readonly #fetch: typeof fetch;

  constructor(options: ClientOptions) {
    this.#url = checkURL(options.url ?? process.env.COUNTERSIGN_URL ?? "", options.allowHttp);
    this.#key = (options.key ?? process.env.COUNTERSIGN_KEY ?? "").trim();
    if (!/^[!-~]+$/.test(this.#key)) throw new TypeError("Set COUNTERSIGN_KEY or the option key to the caller's key.");
    this.#fetch = options.fetch ?? ((url, init) => fetch(url, init));
  }

  async send<T>(operation: Operation, exchange: Exchange<T>): Promise<T> {
    const end = operation.patient ? operation.deadline : performance.now() + RETRY_PERIOD;
    for (let retries = 0; ; retries++) {
      const attempt = await this.#attempt(operation, exchange);
      if ("value" in attempt) return attempt.value;
      const { ticket, advice } = operation;
      if ("status" in attempt && !isTemporary(attempt.status, attempt.problem, ticket)) {
        throw new APIError(attempt.status, attempt.problem, ticket || retries > 0 ? advice : "", ticket);
      }
      const cause = "status" in attempt ? new APIError(attempt.status, attempt.problem) : attempt.lost;
      const backoff = Math.min(200 * 2 ** retries, LONGEST_BACKOFF) * (0.5 + Math.random() / 2);
      const delay = Math.max(backoff, "status" in attempt ? attempt.retryAfter : 0);
      if (performance.now() + delay >= end) throw gaveUp(operation, cause);
      await pause(operation, delay);
    }
  }

  async #attempt<T>(operation: Operation, { path, body, headers, limit = 30_000, read }: Exchange<T>): Promise<Attempt<T>> {
    const { signal } = operation;
    if (signal?.aborted) throw gaveUp(operation, signal.reason);
    const controller = new AbortController();
    const abort = (): void => controller.abort(signal?.reason ?? new DOMException("The time is up.", "TimeoutError"));
    const timer = setTimeout(abort, Math.max(1, Math.min(limit, operation.deadline - performance.now())));
    signal?.addEventListener("abort", abort);
    try {
      const response = await this.#fetch(this.#url + path, {
        method: body === undefined ? "GET" : "POST",
        headers: { Authorization: `Bearer ${this.#key}`, ...(body && { "Content-Type": "application/json" }), ...headers },
        body,
        redirect: "manual",
        signal: controller.signal,
      });
      const { status } = response;
      const value = response.ok || status === 304 ? await read(response) : undefined;
      if (value !== undefined) return { value };
      const problem = response.bodyUsed ? undefined : await readJSON<Problem>(response, "request_id", "code", "detail");
      return { status, problem, retryAfter: retryAfter(response.headers.get("Retry-After") ?? "") };
    } catch (lost) {
      return { lost };
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }
}

function checkURL(text: string, allowHttp = false): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname) {
    throw new TypeError("Set COUNTERSIGN_URL or the option url to an address such as https://countersign.example.com.");
  }
  const loopback = /^(localhost|127\.[\d.]+|\[::1\])$/.test(url.hostname);
  if (url.protocol === "http:" && !loopback && !allowHttp) {
    throw new TypeError(`Plain http to ${url.hostname} would expose the key. Use https, or set allowHttp.`);
  }
  return url.href.replace(/\/+$/, "");
}

/** Returns the response's JSON if it is an object with these fields. */
export async function readJSON<T>(response: Response, ...fields: string[]): Promise<T | undefined> {
  const text = await response.text();
  try {
    const value = JSON.parse(text);
    return fields.every((name) => name in value) ? value : undefined;
  } catch {
    return undefined;
  }
}

function isTemporary(status: number, problem?: Problem, ticket?: Ticket): boolean {
  if (problem?.["violated-policies"]?.includes("auth-failures")) return false; // the key is wrong
  if (!problem && ticket) return true; // the URL was right, so a proxy is responding while the service is away
  return status >= 500 || status === 408 || status === 429 || problem?.code === "idempotency_in_progress";
}

/** Reads seconds or a date as milliseconds from now. */
function retryAfter(text: string): number {
  return /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - Date.now() || 0;
}

export async function pause(operation: Operation, delay: number): Promise<void> {
  const { signal, deadline } = operation;
  try {
    await sleep(Math.max(0, Math.min(delay, deadline - performance.now(), LONGEST_TIMER)), undefined, { signal });
  } catch {
    throw gaveUp(operation, signal?.reason);
  }
}

function gaveUp({ advice, ticket }: Operation, cause: unknown): GaveUpError {
  // The error of fetch only says "fetch failed", and its cause says why.
  const root = cause instanceof Error && cause.cause instanceof Error && cause.cause.message ? cause.cause : cause;
  const why = root instanceof Error ? root.message : String(root);
  return new GaveUpError(`The client gave up: ${why.replace(/\.?$/, ".")} ${advice}`.trim(), ticket, { cause });
}
