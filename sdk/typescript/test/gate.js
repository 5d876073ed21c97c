// A scripted server for the cases that the real gate does not produce on demand. test/sdktest has the real one.
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { Countersign } from "../dist/index.js";

export const KEY = "csk_secret";
export const call = { upstream: "billing", method: "POST", path: "/refunds" };
export const options = { idempotencyKey: "refund-1" };

export const ticket = (fields = {}) => [200, { id: "tkt_1", version: 1, done: false, state: "pending", error: null, ...fields }];
export const ended = (state, took_effect, fields = {}) => ticket({ done: true, state, took_effect, reason: "", ...fields });
export const problem = (status, code, fields = {}, headers = {}) => [status, { code, detail: "no", request_id: "req_1", ...fields }, headers];
export const stored = (fields = {}) => [200, { status: 200, headers: [], digest: "", truncated: false, ...fields }];

export async function listen(t, listener) {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/** Gives the responses in order. Further requests get none. */
export async function scripted(t, ...responses) {
  const requests = [];
  const url = await listen(t, async (request, response) => {
    requests.push({ url: request.url, headers: request.headers, body: await text(request) });
    const [status, body, headers] = responses.shift() ?? [];
    if (status) response.writeHead(status, headers).end(typeof body === "string" ? body : JSON.stringify(body));
  });
  return { gate: new Countersign({ url: `${url}/`, key: `${KEY}\n` }), requests };
}
