// Receive signed callbacks on a port: npx tsx receiver.ts 9000
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";

interface Callback {
  type: string;
  data: { challenge?: string; ticket_id?: string; result?: unknown };
}

const webhook = new Webhook(process.env.CALLBACK_SECRET ?? "");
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
  if (event.type === "endpoint.verification") return response.end(event.data.challenge);
  // A callback can arrive twice.
  if (!handled.has(headers["webhook-id"])) {
    handled.add(headers["webhook-id"]);
    console.log(event.type, event.data.ticket_id, JSON.stringify(event.data.result));
  }
  response.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
