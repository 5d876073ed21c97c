// Drives /mcp and /mcp/<name> with the official TypeScript client. TestE2EAgents in test/sdktest starts the service and runs this.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { createTaskSessionFromClient, resultFromTaskOutcome } from "@modelcontextprotocol/ext-tasks/client";

const { GATE, CONTROL, KEY, OTHER_KEY, BO, CHEN } = process.env;
const OLD = "2025-06-18", NEWEST = "2026-07-28";
const clientInfo = { name: "test-agent", version: "1" };

// Each target makes a call that contains a name, and gets the name back.
const http = { title: "HTTP upstream", path: "/mcp", call: (name) => ({ name: "billing_request", arguments: { method: "POST", path: `/${name}`, body: { amount: 5 } } }) };
const reference = { title: "reference server", path: "/mcp/everything", call: (name) => ({ name: "echo", arguments: { message: name } }) };
const targets = [http, reference];

let calls = 0;
const unique = (word) => `${word}-${++calls}-end`;
const textOf = (result) => result.content.map((c) => c.text).join("\n");
const ticketOf = (result) => result._meta["countersign/ticket"];
const received = async (name) => Number(await (await fetch(`${CONTROL}/received/${name}`)).text());
const wait = (client, ticket, more) => client.callTool({ name: "wait_for_ticket", arguments: { ticket, ...more } });

async function connect(t, revision, path = "/mcp", key = KEY) {
  const options = revision === NEWEST ? { versionNegotiation: { mode: { pin: NEWEST } } } : { supportedProtocolVersions: [revision] };
  const client = new Client(clientInfo, options);
  await client.connect(new StreamableHTTPClientTransport(new URL(GATE + path), { requestInit: { headers: { Authorization: `Bearer ${key}` } } }));
  t.after(() => client.close());
  assert.equal(client.getNegotiatedProtocolVersion(), revision);
  return client;
}

function post(path, key, body, headers) {
  headers = { Authorization: `Bearer ${key}`, "Content-Type": "application/json", Connection: "close", ...headers };
  return fetch(GATE + path, { method: body === undefined ? "GET" : "POST", headers, body });
}

async function api(key, path, body) {
  const response = await post(`/v1/tickets${path}`, key, JSON.stringify(body));
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

const decide = async (key, id, verdict, comment = "") => api(key, `/${id}/decisions`, { verdict, comment, digest: (await api(key, `/${id}`)).digest });
const approve = async (id) => { await decide(BO, id, "approve"); await decide(CHEN, id, "approve"); };

async function eventually(check) {
  for (;;) {
    const value = await check();
    if (value) return value;
    await sleep(50);
  }
}

async function assertMadeOnce(result, name) {
  assertOK(result);
  assert.ok(textOf(result).includes(name), textOf(result));
  assert.equal(await received(name), 1);
}

// A repeat gets a call that is still being sent as its own, and one that has ended as an error with its result.
async function assertRepeatFindsIt(result, name) {
  if (result.isError) assert.match(textOf(result), /^The call was NOT made again/);
  await assertMadeOnce({ ...result, isError: false }, name);
}

const assertOK = (result) => assert.ok(!result.isError, textOf(result));

function assertError(result, pattern) {
  assert.equal(result.isError, true);
  assert.match(textOf(result), pattern);
}

// The Tasks client leaves sending a request to its host.
const rpc = (path, body, headers, key = KEY) => post(path, key, body, { Accept: "application/json, text/event-stream", ...headers });

async function taskSession(t, target, onInputRequest) {
  const clientCapabilities = { extensions: { "io.modelcontextprotocol/tasks": {} }, ...(onInputRequest && { elicitation: { form: {} } }) };
  const rawDispatch = async ({ method, params }) => {
    const headers = { "MCP-Protocol-Version": NEWEST, "Mcp-Method": method, "Mcp-Name": params?.name ?? params?.taskId ?? "" };
    const { result, error } = await (await rpc(target.path, JSON.stringify({ jsonrpc: "2.0", id: ++calls, method, params }), headers)).json();
    return error ? { kind: "error", error } : { kind: "result", result };
  };
  const session = createTaskSessionFromClient(await connect(t, NEWEST, target.path), {
    endpointId: "gate", rawDispatch, onInputRequest, v2RequestFraming: { protocolVersion: NEWEST, clientInfo, clientCapabilities },
  });
  t.after(() => session.close());
  return session;
}

async function startTask(session, call) {
  const execution = await session.callTool(call.name, call.arguments);
  assert.equal(execution.kind, "task");
  return { id: execution.handle.taskId, execution, result: async () => resultFromTaskOutcome((await execution.settle()).outcome) };
}

const group = (title, body) => describe(title, { concurrency: true, timeout: 120_000 }, body);

group("held calls", () => {
  for (const target of targets) for (const revision of [OLD, NEWEST]) {
    const scenario = (title, word, body) => test(`${target.title}, ${revision}: ${title}`, async (t) => {
      const name = unique(word);
      await body(await connect(t, revision, target.path), target.call(name), name);
    });

    scenario("allowed", "allowed", async (client, call, name) => {
      await assertMadeOnce(await client.callTool(call), name);
      await client.callTool(call);
      assert.equal(await received(name), 2, "a call whose result was collected is a new call");
    });

    scenario("approved by two people after a timeout and a retry", "retried", async (client, call, name) => {
      const progress = [];
      const first = await client.callTool(call, { onprogress: (p) => progress.push(p.message) });
      assertError(first, /^The call has NOT been made yet\..*bo, chen.*wait_for_ticket/s);
      assert.match(progress[0], /0 of 2 approvals/);
      await assert.rejects(client.callTool(call, { timeout: 300 }), /timed out/i);
      await decide(BO, ticketOf(first), "approve");
      const retry = await client.callTool(call);
      assertError(retry, /1 of 2 approvals\. Waiting for: chen\./);
      assert.equal(ticketOf(retry), ticketOf(first));
      assert.equal(await received(name), 0);
      await decide(CHEN, ticketOf(first), "approve");
      await assertRepeatFindsIt(await client.callTool(call), name);
    });

    scenario("a request that timed out does not collect the result", "abandoned", async (client, call, name) => {
      const id = ticketOf(await client.callTool(call));
      await assert.rejects(client.callTool(call, { timeout: 200 }), /timed out/i);
      await approve(id);
      await eventually(async () => (await api(KEY, `/${id}`)).done);
      await client.listTools();
      const retry = await client.callTool(call);
      assert.equal(ticketOf(retry), id);
      assert.equal(retry.isError, true);
      await assertRepeatFindsIt(retry, name);
    });

    scenario("questioned and answered", "questioned", async (client, call, name) => {
      const ticket = ticketOf(await client.callTool(call));
      await api(BO, `/${ticket}/questions`, { question: "Which case?" });
      assertError(await wait(client, ticket), /^The call has NOT been made yet\..*Which case\?.*answer_question/s);
      assertOK(await client.callTool({ name: "answer_question", arguments: { ticket, answer: "Case 991" } }));
      assert.match(JSON.stringify(await api(BO, `/${ticket}/events`)), /Case 991/);
      await approve(ticket);
      await assertMadeOnce(await wait(client, ticket), name);
    });

    scenario("denied", "denied", async (client, call, name) => {
      const ticket = ticketOf(await client.callTool(call));
      await decide(BO, ticket, "deny", "wrong customer");
      assertError(await client.callTool(call), /^The call was NOT made\. It was denied\..*wrong customer.*Do not retry/);
      assert.equal(await received(name), 0);
    });

    scenario("cancelled", "cancelled", async (client, call, name) => {
      const ticket = ticketOf(await client.callTool(call));
      assertOK(await client.callTool({ name: "cancel_ticket", arguments: { ticket } }));
      assertError(await wait(client, ticket), /^The call was NOT made\. Its ticket was cancelled/);
      assert.equal(await received(name), 0);
    });
  }

  for (const target of targets) {
    test(`${target.title}: a task's question is answered in a form`, async (t) => {
      const name = unique("task");
      const session = await taskSession(t, target, (request) => {
        assert.match(request.params.message, /Which case\?/);
        return { action: "accept", content: { answer: "Case 992" } };
      });
      const task = await startTask(session, target.call(name));
      const result = task.result();
      await api(BO, `/${task.id}/questions`, { question: "Which case?" });
      await eventually(async () => JSON.stringify(await api(BO, `/${task.id}/events`)).includes("Case 992"));
      await approve(task.id);
      await assertMadeOnce(await result, name);
    });

    test(`${target.title}: a task is denied, and another is cancelled`, async (t) => {
      const session = await taskSession(t, target);
      const denied = await startTask(session, target.call(unique("task")));
      await decide(BO, denied.id, "deny", "not today");
      assertError(await denied.result(), /^The call was NOT made.*not today/);
      const cancelled = await startTask(session, target.call(unique("task")));
      await session.cancelTask(cancelled.id);
      assert.equal((await session.task(cancelled.id).snapshot()).status, "cancelled");
      await assert.rejects(session.task("tkt_00000000000000000000000000").snapshot(), /no such ticket/);
    });
  }
});

group("tools", () => {
  const request = (client, args) => client.callTool({ name: "billing_request", arguments: args });

  test("a caller sees only its own upstreams and tickets", async (t) => {
    const [own, other] = [await connect(t, "2025-03-26"), await connect(t, "2025-11-25", "/mcp", OTHER_KEY)];
    const names = async (client) => (await client.listTools()).tools.map((tool) => tool.name);
    assert.deepEqual(await names(own), ["billing_request", "crm_getContact", "wait_for_ticket", "answer_question", "cancel_ticket"]);
    assert.deepEqual(await names(other), ["crm_getContact", "wait_for_ticket", "answer_question", "cancel_ticket"]);
    await assert.rejects(other.callTool(http.call("allowed")), /unknown tool/);
    await assert.rejects(own.callTool({ name: "plain_request", arguments: { method: "GET", path: "/allowed" } }), /unknown tool/);
    assertError(await wait(other, ticketOf(await own.callTool(http.call(unique("allowed"))))), /no such ticket/);
  });

  test("arguments become the request", async (t) => {
    const client = await connect(t, NEWEST);
    const result = await request(client, { method: "post", path: "/allowed?a=x y", query: { b: [1, true] }, body: '{"z": 1, "id": 12345678901234567890}' });
    assert.equal(result.content[1].text, 'POST /allowed?a=x%20y&b=1&b=true {"id":12345678901234567890,"z":1}');
    const form = await request(client, { method: "POST", path: "/allowed", body: "a=1", content_type: "application/x-www-form-urlencoded" });
    assert.equal(form.content[1].text, "POST /allowed a=1");
    const typed = (id) => client.callTool({ name: "crm_getContact", arguments: { id } });
    assert.equal((await typed("allowed 7")).content[1].text, "GET /contacts/allowed%207 ");
    assertError(await typed("../allowed"), /^The call was NOT made/);
    await assert.rejects(typed(7), { code: -32602 });
  });

  test("each failure says whether the call was made", async (t) => {
    const client = await connect(t, NEWEST);
    assertError(await request(client, { method: "GET", path: "/forbidden" }), /^The call was NOT made.*agents never do this/);
    assertError(await request(client, { method: "DELETE", path: "/allowed" }), /^The call was NOT made.*GET, POST/);
    assertError(await request(client, { method: "GET", path: "/allowed-missing" }), /^The call was made, but it FAILED.*404.*no such customer/s);
    const lost = unique("allowed-lost");
    for (let i = 0; i < 2; i++) assertError(await client.callTool(http.call(lost)), /^The outcome is UNKNOWN.*Do not retry/);
    assert.equal(await received(lost), 1);
  });

  test("a large result is read in parts", async (t) => {
    const client = await connect(t, OLD), name = unique("allowed-large");
    let result = await client.callTool(http.call(name)), whole = result.content[1].text;
    for (let next; (next = /"offset": (\d+)/.exec(result.content[2].text)); whole += result.content[1].text) {
      assert.ok(Buffer.byteLength(result.content[1].text) <= 32 << 10);
      result = await wait(client, ticketOf(result), { offset: Number(next[1]) });
    }
    assert.ok(whole === "€uro".repeat(20_000));
    assert.equal(await received(name), 1);
  });

  test("a bad request gets a JSON-RPC error and no ticket", async () => {
    const call = (args) => `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"billing_request","arguments":${args}}}`;
    const good = call('{"method":"GET","path":"/malformed"}');
    for (const [body, code, status, headers, key] of [
      ["{", -32700, 400], ["", -32700, 400], ["7", -32600, 400], ["{}", -32600, 400], [`[${good},${good}]`, -32600, 400],
      [call('{"method":"GET","path":"/a","path":"/malformed"}'), -32700, 400],
      [call('{"method":"GET","path":"/malformed","bdy":1}'), -32602, 200], [call('{"method":1}'), -32602, 200], [call("[]"), -32602, 200],
      [call(`{"method":"POST","path":"/malformed","body":"${"x".repeat(300_000)}"}`), -32600, 413],
      ['{"jsonrpc":"2.0","id":1,"method":"tickets/approve"}', -32601, 200],
      [good, -32600, 415, { "Content-Type": "text/plain" }], [good, -32000, 403, { Origin: "https://elsewhere.example" }],
      [good, -32000, 401, {}, "csk_wrong"], [good, -32000, 403, {}, BO],
    ]) {
      const response = await rpc("/mcp", body, headers, key);
      assert.deepEqual([(await response.json()).error?.code, response.status], [code, status], body.slice(0, 200));
    }
    assert.doesNotMatch(JSON.stringify(await api(KEY, "?page_size=100")), /malformed/);
  });

  test("a 401 starts no sign-in if callers have only keys", async () => {
    const challenge = (await rpc("/mcp", "{}", {}, "")).headers.get("WWW-Authenticate");
    assert.doesNotMatch(challenge, /resource_metadata/);
  });
});

test("the service is killed while tasks and held calls wait", { timeout: 120_000 }, async (t) => {
  const waiting = await Promise.all(targets.map(async (target) => {
    const [session, client] = [await taskSession(t, target), await connect(t, OLD, target.path)];
    const [taskName, heldName] = [unique("killed"), unique("killed")];
    const ticket = ticketOf(await client.callTool(target.call(heldName)));
    const task = await startTask(session, target.call(taskName));
    await task.execution.detach();
    await decide(BO, task.id, "approve");
    const dropped = client.callTool(target.call(heldName)).catch(() => {});
    return { target, session, client, taskName, heldName, ticket, task, dropped };
  }));
  await fetch(`${CONTROL}/kill-and-restart`);
  await Promise.all(waiting.map(async ({ target, session, client, taskName, heldName, ticket, task, dropped }) => {
    await dropped;
    assert.match((await session.task(task.id).snapshot()).statusMessage, /Waiting for: chen\./);
    await decide(CHEN, task.id, "approve");
    await approve(ticket);
    await assertMadeOnce(resultFromTaskOutcome(await session.task(task.id).result()), taskName);
    await assertRepeatFindsIt(await client.callTool(target.call(heldName)), heldName);
  }));
});
