"""Refund a charge once people approve, and print the result: python refund.py ch_42"""

import sys

from countersign import Countersign

charge = sys.argv[1]
result = Countersign().call(
    upstream="billing",
    method="POST",
    path="/refunds",
    body={"charge": charge, "amount": 4900},
    justification="charged twice",
    idempotency_key=f"refund-{charge}",  # a second run gets the same ticket
)
print(result.body)
