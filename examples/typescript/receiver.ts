// Receive signed callbacks on a port: npx tsx receiver.ts 9000
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { Webhook, WebhookAsymmetric } from "standardwebhooks";

const advice = { yes: "refunded", no: "not refunded", unknown: "check the billing system" };

interface Outcome {
  version: number;
  took_effect: keyof typeof advice;
  send_state: "not_sent" | "sent" | "unknown";
}

interface Callback {
  type: string;
  data: Outcome & { ticket_id: string; done?: boolean; result: unknown };
}

const { CALLBACK_SECRET = "", ENDPOINT_ID = "", PUBLIC_KEY } = process.env;
const webhook = PUBLIC_KEY ? new WebhookAsymmetric(ENDPOINT_ID, [PUBLIC_KEY]) : new Webhook(CALLBACK_SECRET);
const outcomes = new Map<string, Outcome>(); // keep these in your database

// Stores a ticket's outcome, and returns whether it has changed.
function store({ ticket_id, version, took_effect, send_state }: Callback["data"]): boolean {
  const kept = outcomes.get(ticket_id);
  if (kept && version <= kept.version) return false; // a repeat, or out of order
  if (kept && kept.send_state !== "not_sent" && took_effect === "unknown") return false; // the gate has lost the response in a restore
  outcomes.set(ticket_id, { version, took_effect, send_state });
  return took_effect !== kept?.took_effect;
}

createServer(async (request, response) => {
  const headers = request.headers as Record<string, string>;
  const small = Number(headers["content-length"]) <= 1 << 20;
  if (!small) return response.writeHead(413).end();
  let event: Callback;
  try {
    event = webhook.verify(await text(request), headers) as Callback;
  } catch {
    return response.writeHead(401).end();
  }
  const challenge = headers["webhook-challenge"];
  if (challenge) {
    return response.writeHead(204, { "webhook-challenge-response": webhook.endpointVerificationResponse(challenge) }).end();
  }
  const { data } = event;
  // A later callback can correct the outcome.
  if (data.done && store(data)) {
    console.log(event.type, data.ticket_id, JSON.stringify(data.result));
    console.log(advice[data.took_effect]);
  }
  response.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
