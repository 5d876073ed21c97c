import inspect
from collections.abc import Callable


def call_sync(handler: Callable[[], object]) -> object:
    """Call a user's handler. An async one is an error, because it would never run."""
    result = handler()
    if inspect.isawaitable(result):
        raise TypeError("An async handler needs AsyncCountersign or handle_callback_async.")
    return result


async def call_async(handler: Callable[[], object]) -> object:
    result = handler()
    return await result if inspect.isawaitable(result) else result
