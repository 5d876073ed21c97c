// Test an application against each way in which a ticket can end: npm test
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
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
  failed_in_doubt: "check the billing system",
  outcome_unknown: "check the billing system",
})) {
  test(ending, async () => {
    const id = await submit(`ch_test_${ending}`, 4900); // the charge chooses the ending
    assert.equal(await advice(id), expected);
  });
}

for (const ending of ["failed_in_doubt", "outcome_unknown"]) {
  for (const [outcome, expected] of Object.entries({ succeeded: "refunded", failed: "not refunded" })) {
    test(`${ending}, and an operator finds that it ${outcome}`, async () => {
      const id = await submit(`ch_${outcome}_test_${ending}`, 4900);
      assert.equal(await advice(id), "check the billing system");
      execFileSync("countersign", ["resolve", id, outcome, "--reason", "I read the ledger"], {
        env: { ...process.env, COUNTERSIGN_KEY: demo.operator_key },
      });
      assert.equal(await advice(id), expected);
    });
  }
}
