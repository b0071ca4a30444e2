# A replicated counter. On each machine: raft-p2p join <topic> --machine-exec 'python3 counter.py'
# Then: raft-p2p call add 5, and: raft-p2p ask count
import json, sys

count = 0
print(json.dumps({"name": "counter", "version": 1}), flush=True)
for line in sys.stdin:
    request = json.loads(line)
    asked = (request["type"], request.get("name"))
    try:
        if asked == ("apply", "add"):
            count += int(request["args"][0])
        elif asked == ("restore", None):
            count = request["value"]
        elif asked not in [("query", "count"), ("snapshot", None)]:
            raise NotImplementedError
        answer = {"value": count}
    except (IndexError, NotImplementedError, TypeError, ValueError):
        answer = {"error": "call add with a whole number, or ask count"}
    print(json.dumps(answer), flush=True)
