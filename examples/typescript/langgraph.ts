// Pause a LangGraph graph until the approvers have decided: node langgraph.ts ch_42
import { Annotation, Command, MemorySaver, START, StateGraph, interrupt } from "@langchain/langgraph";
import { Countersign } from "countersign";
import { refund, refundOf } from "./refund.ts";

const gate = new Countersign();
const State = Annotation.Root({ charge: Annotation<string>, outcome: Annotation<unknown> });

async function refundNode({ charge }: typeof State.State): Promise<typeof State.Update> {
  // LangGraph runs this node again when it resumes. The idempotency key makes all submits one call.
  const ticket = await gate.submit(...refundOf(charge));
  interrupt(ticket.id);
  return { outcome: await refund(gate, charge) };
}

const graph = new StateGraph(State)
  .addNode("refund", refundNode)
  .addEdge(START, "refund")
  .compile({ checkpointer: new MemorySaver() });
const charge = process.argv[2];
const thread = { configurable: { thread_id: charge } };

await graph.invoke({ charge }, thread);
const paused = await graph.getState(thread);
await gate.wait(paused.tasks[0].interrupts[0].value); // a service would resume from its callback receiver
const { outcome } = await graph.invoke(new Command({ resume: true }), thread);
console.log(outcome);
