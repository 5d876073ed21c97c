// Performs one order of the scenarios with the package, and prints a report. packages_drivers_test.go has both formats.
import { Countersign, CountersignError } from "countersign";

const order = JSON.parse(process.argv[2]);
const gate = new Countersign();
const timeout = order.timeout ? order.timeout * 1000 : undefined;
const onQuestion = order.answers ? (question) => order.answers[question.number - 1] : undefined;

const operations = {
  async call() {
    const call = { upstream: "billing", method: "POST", path: order.path, body: order.body };
    const { ticket, status, headers, bytes, body } = await gate.call(call, { idempotencyKey: order.key, timeout, onQuestion });
    const json = body instanceof Uint8Array ? undefined : body;
    return { ticket, status, location: headers.location, bytes: Buffer.from(bytes).toString("base64"), json };
  },
  wait: async () => ({ ticket: await gate.wait(order.id, { timeout }) }),
  get: async () => ({ ticket: await gate.get(order.id) }),
  cancel: async () => ({ ticket: await gate.cancel(order.id, { reason: "wrong customer" }) }),
  answer: async () => ({ ticket: await gate.answer(order.id, order.answers[0]) }),
  async list() {
    const listed = [];
    for await (const { id } of gate.list({ path: order.path, state: ["succeeded", "denied"], page_size: 2 })) listed.push(id);
    return { listed };
  },
};

const report = await operations[order.operation]().catch((error) => {
  if (!(error instanceof CountersignError)) throw error;
  const { ticket, name, message, code, requestId, result } = error;
  return { ticket, error: name, message, code, request: requestId, status: result?.status, json: result?.body };
});
console.log(JSON.stringify(report));
