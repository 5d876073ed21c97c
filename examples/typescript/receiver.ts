// Receive signed callbacks on a port: node receiver.ts 9000
import { createServer } from "node:http";
import { callbackHandler, nodeListener, type CallbackEvent } from "countersign";
import { WebhookAsymmetric } from "standardwebhooks";

const advice = { yes: "refunded", no: "not refunded", unknown: "check the billing system" };
const outcomes = new Map<string, CallbackEvent["data"]>(); // keep these in your database

// Stores a ticket's outcome, and returns whether it has changed.
function store(data: CallbackEvent["data"]): boolean {
  const kept = outcomes.get(data.ticket_id);
  if (kept && data.version <= kept.version) return false; // a repeat, or out of order
  if (kept && kept.send_state !== "not_sent" && data.took_effect === "unknown") return false; // the gate has lost the response in a restore
  outcomes.set(data.ticket_id, data);
  return data.took_effect !== kept?.took_effect;
}

function onEvent({ type, data }: CallbackEvent): void {
  // A later callback can correct the outcome.
  if (data.took_effect && store(data)) {
    console.log(type, data.ticket_id, JSON.stringify(data.result));
    console.log(advice[data.took_effect]);
  }
}

const { ENDPOINT_ID = "", PUBLIC_KEY } = process.env;
const verifier = PUBLIC_KEY ? new WebhookAsymmetric(ENDPOINT_ID, [PUBLIC_KEY]) : undefined; // or else CALLBACK_SECRET
createServer(nodeListener(callbackHandler(onEvent, { verifier }))).listen(Number(process.argv[2]), "127.0.0.1");
