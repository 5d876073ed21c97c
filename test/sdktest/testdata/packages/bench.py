"""Print the median milliseconds of a call by the package, and of the same requests by httpx: bench.py BODY_FILE CALLS"""

import json
import os
import sys
import time
import uuid
from pathlib import Path
from statistics import median

import httpx
from countersign import Countersign

text = Path(sys.argv[1]).read_text()
call = {"upstream": "billing", "method": "POST", "path": "/allowed/echo", "body": json.loads(text)}
gate = Countersign()
headers = {"Authorization": f"Bearer {os.environ['COUNTERSIGN_KEY']}"}
http = httpx.Client(base_url=os.environ["COUNTERSIGN_URL"], headers=headers, timeout=60)


def package(key):
    return gate.call(**call, idempotency_key=key).content


def plain(key):
    ticket = http.post("/v1/tickets", json=call, headers={"Idempotency-Key": key}).json()
    while not ticket["done"]:
        ticket = http.get(f"/v1/tickets/{ticket['id']}?wait=50s").json()
    http.get(f"/v1/tickets/{ticket['id']}/result").json()
    return http.get(f"/v1/tickets/{ticket['id']}/result?raw=true").content


times = {package: [], plain: []}
for turn in range(int(sys.argv[2])):
    for way in (package, plain) if turn % 2 else (plain, package):
        began = time.perf_counter()
        content = way(str(uuid.uuid4()))
        times[way].append(1000 * (time.perf_counter() - began))
        assert len(content) == len(text), way
print(median(times[package]), median(times[plain]))
