// Test an application against each way in which a ticket can end: npm test
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { Countersign } from "countersign";
import { refund, refundOf } from "./refund.ts";

const dir = mkdtempSync(`${tmpdir()}/gate-`);
const server = spawn("countersign", ["dev", "--json", "--port", "0", "--dir", dir], { stdio: ["ignore", "pipe", "inherit"] });
const [firstLine] = await once(createInterface(server.stdout), "line");
const demo = JSON.parse(firstLine);
after(async () => {
  server.kill();
  await once(server, "exit");
  rmSync(dir, { recursive: true });
});

const gate = new Countersign({ url: demo.api, key: demo.api_key });

for (const [ending, expected] of Object.entries({
  succeeded: /^refunded as/,
  denied: /^not refunded/,
  expired: /^not refunded/,
  failed: /^not refunded/,
  failed_in_doubt: /^check the billing system/,
  outcome_unknown: /^check the billing system/,
})) {
  test(ending, async () => {
    assert.match(await refund(gate, `ch_test_${ending}`), expected); // the charge chooses the ending
  });
}

for (const ending of ["failed_in_doubt", "outcome_unknown"]) {
  for (const [outcome, expected] of Object.entries({ succeeded: "refunded", failed: "not refunded" })) {
    test(`${ending}, and an operator finds that it ${outcome}`, async () => {
      const charge = `ch_${outcome}_test_${ending}`;
      const { id } = await gate.submit(...refundOf(charge));
      assert.equal(await refund(gate, charge), "check the billing system");
      execFileSync("countersign", ["resolve", id, outcome, "--reason", "I read the ledger"], {
        env: { ...process.env, COUNTERSIGN_URL: demo.api, COUNTERSIGN_KEY: demo.operator_key },
      });
      assert.equal(await refund(gate, charge), expected);
    });
  }
}
