import assert from "node:assert/strict";
import { test } from "node:test";
import express from "express";
import { Webhook } from "standardwebhooks";
import { callbackHandler, nodeListener } from "../dist/index.js";
import { listen } from "./gate.js";

const secret = `whsec_${btoa("0123456789abcdef0123456789abcdef")}`;

function signed(event, time = new Date()) {
  const body = JSON.stringify(event);
  const headers = {
    "content-type": "application/json",
    "webhook-id": "msg_1",
    "webhook-timestamp": String(Math.floor(time / 1000)),
    "webhook-signature": new Webhook(secret).sign("msg_1", time, body),
  };
  return { method: "POST", headers, body };
}

const event = { type: "ticket.succeeded", data: { reason: "Zoë" } };

test("only a verified event of a ticket reaches the handler", async (t) => {
  const events = [];
  const url = await listen(t, nodeListener(callbackHandler((received) => events.push(received), { secret })));
  for (const [request, status] of [
    [signed(event), 204],
    [signed({ type: "endpoint.test", data: {} }), 200],
    [{ ...signed(event), body: "{}" }, 401],
    [signed(event, new Date(0)), 401],
    [{ method: "POST" }, 401],
    [{ method: "OPTIONS" }, 405],
  ]) {
    assert.equal((await fetch(url, request)).status, status);
  }
  assert.deepEqual(events, [event]);
});

test("a large body is refused", async () => {
  const handler = callbackHandler(assert.fail, { secret });
  assert.equal((await handler(new Request("http://localhost", signed({ ...event, more: "a".repeat(1 << 20) })))).status, 413);
});

test("an async handler that fails gets a 500", async (t) => {
  t.mock.method(console, "error", () => {});
  const handler = callbackHandler(() => Promise.reject(new Error("no database")), { secret });
  assert.equal((await handler(new Request("http://localhost", signed(event)))).status, 500);
});

test("a body that Express has parsed gets a 500 and advice", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const listener = nodeListener(callbackHandler(() => {}, { secret }));
  const url = await listen(t, express().post("/raw", express.raw({ type: "*/*" }), listener).post("/json", express.json(), listener));
  assert.equal((await fetch(`${url}/raw`, signed(event))).status, 204);
  assert.equal((await fetch(`${url}/json`, signed(event))).status, 500);
  assert.match(logged.mock.calls[0].arguments[1].message, /before express\.json/);
});

test("a missing secret is an error", () => {
  assert.throws(() => callbackHandler(() => {}, { secret: "" }), /CALLBACK_SECRET/);
});

test("a request of Node gets advice", async () => {
  await assert.rejects(callbackHandler(() => {}, { secret })({ method: "POST", headers: {} }), /nodeListener/);
});
