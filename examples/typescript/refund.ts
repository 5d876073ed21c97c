// Submit a refund, wait for the approvers, and print the result: npx tsx refund.ts ch_42
import { pathToFileURL } from "node:url";
import createClient from "openapi-fetch";
import type { components, paths } from "./schema.js"; // npm run generate writes it from openapi.yaml

type Schemas = components["schemas"];

const gate = createClient<paths>({
  baseUrl: process.env.COUNTERSIGN_URL,
  headers: { Authorization: `Bearer ${process.env.COUNTERSIGN_KEY}` },
});

/** Returns the ticket's id. The key comes from the charge, so a second run gets the same ticket. */
export async function submit(charge: string, amount: number): Promise<string> {
  const { data, error } = await gate.POST("/v1/tickets", {
    params: { header: { "Idempotency-Key": `refund-${charge}` } },
    body: {
      upstream: "billing",
      method: "POST",
      path: "/refunds",
      body: { charge, amount },
      justification: "charged twice",
    },
  });
  if (error) throw new Error(error.detail);
  return data.id;
}

/** Returns the ticket once it has ended. */
export async function wait(id: string): Promise<Schemas["Ticket"]> {
  for (;;) {
    const { data, error } = await gate.GET("/v1/tickets/{id}", { params: { path: { id }, query: { wait: "50s" } } });
    if (error) throw new Error(error.detail);
    if (data.done) return data;
  }
}

/** Waits, and says what to tell the user. Submit again only after "no". A finding can change the answer later. */
export async function advice(id: string): Promise<string> {
  const { took_effect } = await wait(id);
  return { yes: "refunded", no: "not refunded", unknown: "check the billing system" }[took_effect ?? "unknown"];
}

/** Waits, and returns the upstream's response. Throws unless the call succeeded. */
export async function result(id: string): Promise<Schemas["Result"]["body"]> {
  const { state, took_effect } = await wait(id);
  if (state !== "succeeded" || took_effect !== "yes") throw new Error(`ticket ${id} ended as ${state}: ${await advice(id)}`);
  const { data, error } = await gate.GET("/v1/tickets/{id}/result", { params: { path: { id } } });
  // The type of data also covers an open ticket, and the string that raw=true returns.
  if (typeof data !== "object" || !("status" in data)) throw new Error(error?.detail);
  return data.body;
}

if (import.meta.url === pathToFileURL(process.argv[1]).href) {
  console.log(await result(await submit(process.argv[2], 4900)));
}
