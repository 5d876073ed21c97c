"""Runs one refund with OpenAI's Agents SDK and a scripted model, which retries after each error of the SDK.

Arguments: the URL of /mcp, the path of the refund, and optionally the seconds that the SDK waits for a tool.
Prints each tool output that the model sees, as one line of JSON.
"""

import asyncio
import json
import os
import sys

from agents import Agent, Model, ModelResponse, Runner, Usage, set_tracing_disabled
from agents.mcp import MCPServerStreamableHttp
from openai.types.responses import ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText

url, path, *timeout = sys.argv[1:]


class ScriptedModel(Model):
    async def get_response(self, system_instructions, input, *args, **kwargs):
        outputs = [json.dumps(item["output"]) for item in input if item.get("type") == "function_call_output"]
        if outputs:
            print(outputs[-1], flush=True)
        if outputs and "Timed out" not in outputs[-1]:
            text = ResponseOutputText(type="output_text", text="done", annotations=[])
            item = ResponseOutputMessage(id="end", type="message", role="assistant", status="completed", content=[text])
        else:
            if outputs:
                await asyncio.to_thread(sys.stdin.readline)  # the model thinks until the test lets it go on
            arguments = {"method": "POST", "path": path, "body": {"amount": 4900}, "justification": f"attempt {len(outputs) + 1}"}
            item = ResponseFunctionToolCall(
                type="function_call", call_id=f"call_{len(outputs)}", name="billing_request", arguments=json.dumps(arguments)
            )
        return ModelResponse(output=[item], usage=Usage(), response_id=None)

    def stream_response(self, *args, **kwargs):
        raise NotImplementedError


async def main():
    set_tracing_disabled(True)
    settings = {"client_session_timeout_seconds": float(timeout[0])} if timeout else {}
    params = {"url": url, "headers": {"Authorization": "Bearer " + os.environ["COUNTERSIGN_KEY"]}}
    async with MCPServerStreamableHttp(params, **settings) as server:
        await Runner.run(Agent(name="support", model=ScriptedModel(), mcp_servers=[server]), "Refund 4900 cents.")


asyncio.run(main())
