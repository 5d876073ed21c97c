// Prints the median milliseconds of a call by the package, and of the same requests by fetch: bench.mjs BODY_FILE CALLS
import { readFileSync } from "node:fs";
import { Countersign } from "countersign";

const call = { upstream: "billing", method: "POST", path: "/allowed/echo", body: JSON.parse(readFileSync(process.argv[2], "utf8")) };
const gate = new Countersign();
const tickets = `${process.env.COUNTERSIGN_URL}/v1/tickets`;
const headers = { Authorization: `Bearer ${process.env.COUNTERSIGN_KEY}` };

const ways = {
  package: async (idempotencyKey) => (await gate.call(call, { idempotencyKey })).bytes,
  async plain(key) {
    const post = { method: "POST", headers: { ...headers, "Content-Type": "application/json", "Idempotency-Key": key } };
    let ticket = await (await fetch(tickets, { ...post, body: JSON.stringify(call) })).json();
    while (!ticket.done) ticket = await (await fetch(`${tickets}/${ticket.id}?wait=50s`, { headers })).json();
    await (await fetch(`${tickets}/${ticket.id}/result`, { headers })).json();
    return (await fetch(`${tickets}/${ticket.id}/result?raw=true`, { headers })).bytes();
  },
};

const times = { package: [], plain: [] };
const size = JSON.stringify(call.body).length;
for (let turn = 0; turn < Number(process.argv[3]); turn++) {
  for (const way of turn % 2 ? ["package", "plain"] : ["plain", "package"]) {
    const began = performance.now();
    const bytes = await ways[way](crypto.randomUUID());
    times[way].push(performance.now() - began);
    if (bytes.length !== size) throw new Error(`${way} got ${bytes.length} bytes`);
  }
}
const median = (list) => list.toSorted((a, b) => a - b)[list.length >> 1];
console.log(median(times.package), median(times.plain));
