import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { Countersign, TicketError } from "../dist/index.js";
import { call, ended, KEY, options, problem, scripted, stored, ticket } from "./gate.js";

for (const [state, effect, name] of [
  ["denied", "unknown", "InDoubtError"],
  ["succeeded", "unknown", "InDoubtError"],
  ["succeeded", "partly", "InDoubtError"],
  ["succeeded", undefined, "InDoubtError"],
  ["succeeded", "no", "FailedError"],
  ["vetoed", "no", "TicketError"],
  ["constructor", "no", "TicketError"],
]) {
  test(`${state} with the effect ${effect} is a ${name}`, async (t) => {
    const { gate } = await scripted(t, ended(state, effect));
    await assert.rejects(gate.call(call, options), (error) => error.name === name && error instanceof TicketError && error.ticket.state === state);
  });
}

test("unknown states and fields are no error", async (t) => {
  const headers = [{ name: "Link", value: "a" }, { name: "link", value: "ü€" }];
  const { gate } = await scripted(t, ticket({ state: "thinking" }), ended("settled", "yes", { novel: 1 }), stored({ headers }));
  const result = await gate.call(call, options);
  assert.deepEqual([result.body, result.headers, result.ticket.novel], [undefined, { link: "a, ü€" }, 1]);
});

test("a page of another server is no success, and a redirect is not followed", async (t) => {
  for (const response of [[200, "<html>"], [200, {}], [200, null], [307, "", { Location: "/elsewhere" }], [404, "not found"]]) {
    const { gate, requests } = await scripted(t, response);
    await assert.rejects(gate.call(call, options), { name: "APIError", code: undefined, message: /not from Countersign/ });
    assert.equal(requests.length, 1);
  }
});

test("a proxy's pages do not end a wait, and are not the result", async (t) => {
  const page = [200, "<html>"];
  const { gate } = await scripted(t, ticket(), [404, ""], ended("succeeded", "yes"), stored({ body: 1 }), page, [200, "1", { AsyncResult: 200 }]);
  assert.deepEqual([...(await gate.call(call, options)).bytes], [49]);
});

test("a refusal during a wait or after a retry says that the call may still be sent", async (t) => {
  for (const first of [ticket(), [502, ""], problem(409, "idempotency_in_progress")]) {
    const { gate } = await scripted(t, first, problem(401, "unauthenticated"));
    await assert.rejects(gate.call(call, options), { name: "APIError", code: "unauthenticated", requestId: "req_1", message: /may still be sent/ });
  }
});

test("a wrong key is not retried", async (t) => {
  const { gate } = await scripted(t, problem(429, "quota_exceeded", { "violated-policies": ["auth-failures"] }));
  await assert.rejects(gate.get("tkt_1"), { name: "APIError", status: 429 });
});

test("no retry comes before Retry-After", async (t) => {
  for (const after of ["3600", new Date(Date.now() + 3_600_000).toUTCString()]) {
    const { gate, requests } = await scripted(t, problem(429, "quota_exceeded", {}, { "Retry-After": after }));
    await assert.rejects(gate.submit(call, options), { name: "GaveUpError", message: /quota_exceeded/ });
    assert.equal(requests.length, 1);
  }
});

test("a signal ends a wait without an outcome, and a timeout of a month does not", async (t) => {
  const { gate } = await scripted(t, ticket({ state: "needs_info", question: { number: 1 } }));
  const controller = new AbortController();
  const onQuestion = () => void setImmediate(() => controller.abort(new Error("shutting down")));
  const error = await gate.call(call, { ...options, signal: controller.signal, timeout: 2 ** 32, onQuestion }).catch((thrown) => thrown);
  assert.match(error.message, /shutting down.*tkt_1 may still be sent/);
  assert.deepEqual([error.name, error.ticket.id, error instanceof TicketError], ["GaveUpError", "tkt_1", false]);
  assert.ok(!inspect([error, gate], { depth: null, showHidden: true }).includes(KEY));
});

test("a question is handled once, and may be closed before its answer", async (t) => {
  const asking = (version, number) => ticket({ version, state: "needs_info", question: { number } });
  const { gate } = await scripted(t, asking(1, 1), asking(2, 1), asking(3, 2), problem(409, "conflict"), ended("denied", "no"));
  const asked = [];
  const onQuestion = ({ number }) => (asked.push(number) === 2 ? "yes" : undefined);
  assert.equal((await gate.wait("tkt_1", { onQuestion })).state, "denied");
  assert.deepEqual(asked, [1, 2]);
});

test("a response that cannot be read still says that the call took effect", async (t) => {
  const { gate } = await scripted(t, ended("succeeded", "yes"), problem(410, "shredded"));
  await assert.rejects(gate.call(call, options), { name: "NoResultError", message: /took effect.*shredded/ });
});

test("a list continues after an empty page", async (t) => {
  const { gate, requests } = await scripted(t, [200, { items: [], next_page_token: "a" }], [200, { items: [1], next_page_token: "" }]);
  assert.deepEqual(await Array.fromAsync(gate.list({ created_after: new Date(0), rule: undefined, metadata: { a: "1" } })), [1]);
  assert.equal(requests[1].url, "/v1/tickets?created_after=1970-01-01T00%3A00%3A00.000Z&metadata=a%3A1&page_token=a");
});

test("text and bytes are sent as they are", async (t) => {
  for (const [body, headers, sent, type] of [
    ['{"id": 9007199254740993}', undefined, '{"id": 9007199254740993}', "application/json"],
    ["a,ü", { "content-type": "text/csv" }, "a,ü", undefined],
    [new URLSearchParams({ a: "b c" }), undefined, "a=b+c", "application/x-www-form-urlencoded"],
    [Buffer.from("xyz").subarray(1), undefined, "yz", undefined],
  ]) {
    const { gate, requests } = await scripted(t, ticket());
    await gate.submit({ ...call, body, headers }, { idempotencyKey: 'für "a"' });
    const submit = JSON.parse(requests[0].body);
    assert.deepEqual([Buffer.from(submit.body_base64, "base64").toString(), submit.headers?.["Content-Type"]], [sent, type]);
    assert.equal(requests[0].headers["idempotency-key"], String.raw`"f%C3%BCr \"a\""`);
  }
});

test("nothing is submitted without a key, or with a value that JSON would change", async (t) => {
  const { gate, requests } = await scripted(t);
  await assert.rejects(gate.call(call), /idempotencyKey is required/);
  for (const body of [{ amount: NaN }, [new Map()], new FormData(), { at: new Date("x") }, { id: 1n }, { later: Promise.resolve() }]) {
    await assert.rejects(gate.call({ ...call, body }, options), TypeError);
  }
  await assert.rejects(gate.call({ ...call, body: { a: 1 }, headers: { "content-type": "text/csv" } }, options), /must be a string/);
  await assert.rejects(gate.list({ metadata: { a: "1", b: "2" } }).next(), /exactly one pair/);
  assert.deepEqual(requests, []);
});

test("a call takes the query and the headers of fetch", async (t) => {
  const { gate, requests } = await scripted(t, ticket());
  await gate.submit({ ...call, query: new URLSearchParams("a=1&a=2"), headers: new Headers({ Accept: "*/*" }) }, options);
  assert.deepEqual(JSON.parse(requests[0].body), { ...call, query: { a: ["1", "2"] }, headers: { accept: "*/*" } });
});

test("a response that cannot be read does not hide a failure", async (t) => {
  const { gate } = await scripted(t, ended("failed", "no", { send_state: "sent" }), problem(410, "shredded"));
  await assert.rejects(gate.call(call, options), { name: "FailedError", result: undefined });
});

test("a bad setting is an error that shows no secret", () => {
  for (const [url, key] of [["", KEY], ["localhost:8080", KEY], [`https://a:${KEY}@b`, KEY], ["http://gate.test", KEY], ["https://b", `${KEY} x`]]) {
    assert.throws(() => new Countersign({ url, key }), (error) => error instanceof TypeError && !inspect(error).includes(KEY));
  }
  assert.ok(new Countersign({ url: "http://gate.test", key: KEY, allowHttp: true }));
});
