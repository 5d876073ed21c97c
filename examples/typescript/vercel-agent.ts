// Give an agent of the Vercel AI SDK the gate's MCP tools: node vercel-agent.ts ch_42
import { createMCPClient } from "@ai-sdk/mcp";
import { openai } from "@ai-sdk/openai";
import { generateText, stepCountIs } from "ai";

const gate = await createMCPClient({
  transport: {
    type: "http",
    url: `${process.env.COUNTERSIGN_URL}/mcp`,
    headers: { Authorization: `Bearer ${process.env.COUNTERSIGN_KEY}` },
  },
});
try {
  const { text } = await generateText({
    model: openai.chat("gpt-5"),
    tools: await gate.tools(),
    stopWhen: stepCountIs(20), // each wait for the approvers is a step
    prompt: `Refund 4900 cents of charge ${process.argv[2]} with POST /refunds in billing.`,
  });
  console.log(text);
} finally {
  await gate.close();
}
