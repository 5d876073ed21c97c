"""Give an agent of the OpenAI Agents SDK a tool that needs approval: python openai_agent.py ch_42"""

import sys

from agents import Agent, Runner, function_tool, set_default_openai_api
from countersign import AsyncCountersign, CountersignError

gate = AsyncCountersign()


@function_tool
async def refund_charge(charge: str, amount: int) -> str:
    """Refund an amount of a charge, in cents. People must approve the refund, so this can take long."""
    try:
        result = await gate.call(
            upstream="billing",
            method="POST",
            path="/refunds",
            body={"charge": charge, "amount": amount},
            justification="charged twice",
            idempotency_key=f"refund-{charge}",
        )
    except CountersignError as error:
        return str(error)  # it says whether the call took effect
    return result.content.decode()


set_default_openai_api("chat_completions")  # also works with other providers, through OPENAI_BASE_URL
agent = Agent(name="Support", instructions="Help with billing.", tools=[refund_charge])
print(Runner.run_sync(agent, f"Refund 4900 cents of charge {sys.argv[1]}.").final_output)
