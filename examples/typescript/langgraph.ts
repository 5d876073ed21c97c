// Pause a LangGraph graph until the approvers have decided: npx tsx langgraph.ts ch_42
import { Annotation, Command, MemorySaver, START, StateGraph, interrupt } from "@langchain/langgraph";
import { result, submit, wait } from "./refund.js";

const State = Annotation.Root({ charge: Annotation<string>, outcome: Annotation<unknown> });

async function refund({ charge }: typeof State.State): Promise<typeof State.Update> {
  // LangGraph runs this node again when it resumes. The Idempotency-Key makes both submits one call.
  const ticketId = await submit(charge, 4900);
  interrupt(ticketId);
  return { outcome: await result(ticketId) };
}

const graph = new StateGraph(State)
  .addNode("refund", refund)
  .addEdge(START, "refund")
  .compile({ checkpointer: new MemorySaver() });
const charge = process.argv[2];
const thread = { configurable: { thread_id: charge } };

await graph.invoke({ charge }, thread);
const paused = await graph.getState(thread);
await wait(paused.tasks[0].interrupts[0].value); // a service would resume from its callback receiver
const { outcome } = await graph.invoke(new Command({ resume: true }), thread);
console.log(outcome);
