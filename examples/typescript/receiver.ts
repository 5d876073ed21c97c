// Receive signed callbacks on a port: npx tsx receiver.ts 9000
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { Webhook, WebhookAsymmetric } from "standardwebhooks";

const advice = { yes: "refunded", no: "not refunded", unknown: "check the billing system" };

interface Callback {
  type: string;
  data: { ticket_id: string; done?: boolean; version: number; took_effect: keyof typeof advice; result: unknown };
}

const { CALLBACK_SECRET = "", ENDPOINT_ID = "", PUBLIC_KEY } = process.env;
const webhook = PUBLIC_KEY ? new WebhookAsymmetric(ENDPOINT_ID, [PUBLIC_KEY]) : new Webhook(CALLBACK_SECRET);
const versions = new Map<string, number>(); // keep these in your database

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
  // Callbacks can arrive twice, and out of order. A later one can correct the outcome.
  if (data.done && data.version > (versions.get(data.ticket_id) ?? 0)) {
    versions.set(data.ticket_id, data.version);
    console.log(event.type, data.ticket_id, JSON.stringify(data.result));
    console.log(advice[data.took_effect]);
  }
  response.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
