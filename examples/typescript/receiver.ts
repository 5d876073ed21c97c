// Receive signed callbacks on a port: npx tsx receiver.ts 9000
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { Webhook, WebhookAsymmetric } from "standardwebhooks";

interface Callback {
  type: string;
  data: { ticket_id?: string; result?: unknown; finding?: { outcome: "succeeded" | "failed" } };
}

const { CALLBACK_SECRET = "", ENDPOINT_ID = "", PUBLIC_KEY } = process.env;
const webhook = PUBLIC_KEY ? new WebhookAsymmetric(ENDPOINT_ID, [PUBLIC_KEY]) : new Webhook(CALLBACK_SECRET);
const handled = new Set<string>(); // keep these in your database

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
  // A callback can arrive twice.
  if (!handled.has(headers["webhook-id"])) {
    handled.add(headers["webhook-id"]);
    console.log(event.type, event.data.ticket_id, JSON.stringify(event.data.result));
    // An operator has resolved an unknown outcome.
    if (event.data.finding) console.log(event.data.finding.outcome === "succeeded" ? "refunded" : "not refunded");
  }
  response.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
