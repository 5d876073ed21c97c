// Test an application against each way in which a ticket can end: npm test
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { after, test } from "node:test";

const dir = mkdtempSync(`${tmpdir()}/gate-`);
const server = spawn("countersign", ["dev", "--json", "--port", "0", "--dir", dir], { stdio: ["ignore", "pipe", "inherit"] });
const [firstLine] = await once(createInterface(server.stdout), "line");
const demo = JSON.parse(firstLine);
after(async () => {
  server.kill();
  await once(server, "exit");
  rmSync(dir, { recursive: true });
});

// The code under test reads its settings when it is imported.
Object.assign(process.env, { COUNTERSIGN_URL: demo.api, COUNTERSIGN_KEY: demo.api_key });
const { submit, advice } = await import("./refund.js");

for (const [ending, expected] of Object.entries({
  succeeded: "refunded",
  denied: "not refunded",
  expired: "not refunded",
  failed: "not refunded",
  "failed-in-doubt": "check the billing system",
  "outcome-unknown": "check the billing system",
})) {
  test(ending, async () => {
    const id = await submit(`ch_${ending}`, 4900, `/test/${ending}`);
    assert.equal(await advice(id), expected);
  });
}
