"""python3 client.py PORT…: see clients.test.ts."""
import sys
import time

from redis import RedisError, Sentinel

sentinels = Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]], socket_timeout=1)
client = sentinels.master_for("mymaster")
while True:
    try:
        client.incr("redis-py")
        print("written", flush=True)
    except RedisError as error:
        print(repr(error), file=sys.stderr)
    time.sleep(0.1)
