// Lists and calls tools with the 1.x TypeScript client, which rejects the shapes that only revision 2026-07-28 allows.
import assert from "node:assert/strict";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const { ENDPOINT, KEY } = process.env;
const client = new Client({ name: "test", version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(ENDPOINT), { requestInit: { headers: { Authorization: `Bearer ${KEY}` } } }));
assert.match(client.getInstructions(), /Amounts are in cents\.$/);
const { tools } = await client.listTools();
assert.deepEqual(tools.slice(0, 2).map((tool) => tool.name), ["read_balances", "read_other"]);
const result = await client.callTool({ name: "read_balances" });
assert.deepEqual([result.structuredContent, result.content], [{ result: [1, 2] }, [{ type: "text", text: "[1,2]" }]]);
await client.close();
