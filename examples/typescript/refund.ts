// Refund a charge once people approve, and print the result: node refund.ts ch_42
import { Countersign, InDoubtError, NoResultError, TicketError, type Call } from "countersign";

/** Returns the call, and a key that comes from the charge. A second run then gets the same ticket. */
export function refundOf(charge: string): [Call, { idempotencyKey: string }] {
  return [
    { upstream: "billing", method: "POST", path: "/refunds", body: { charge, amount: 4900 }, justification: "charged twice" },
    { idempotencyKey: `refund-${charge}` },
  ];
}

/** Makes the refund, and says what to tell the user. An operator's finding can change that later. */
export async function refund(gate: Countersign, charge: string): Promise<string> {
  try {
    const { body } = await gate.call<{ id: string }>(...refundOf(charge));
    return `refunded as ${body.id}`;
  } catch (error) {
    if (error instanceof NoResultError) return "refunded";
    if (error instanceof InDoubtError) return "check the billing system";
    if (error instanceof TicketError) return "not refunded";
    throw error; // there is no outcome yet, so run this again
  }
}

if (import.meta.main) console.log(await refund(new Countersign(), process.argv[2]));
