"""Give an agent of the OpenAI Agents SDK a tool that needs approval: python openai_agent.py ch_42"""

import asyncio
import sys

from agents import Agent, Runner, function_tool, set_default_openai_api

import refund


@function_tool
async def refund_charge(charge: str, amount: int) -> str:
    """Refund an amount of a charge, in cents. People must approve the refund, so this can take long."""
    ticket_id = await asyncio.to_thread(refund.submit, charge, amount)
    return await asyncio.to_thread(refund.result, ticket_id)


set_default_openai_api("chat_completions")  # also works with other providers, through OPENAI_BASE_URL
agent = Agent(name="Support", instructions="Help with billing.", tools=[refund_charge])
print(Runner.run_sync(agent, f"Refund 4900 cents of charge {sys.argv[1]}.").final_output)
