"""Celery with Redis as broker and result store. Run as a program, it calls a task repeatedly, like main.mjs."""
import itertools
import os
import sys
import time

from celery import Celery

BETWEEN_SECONDS = 0.05

app = Celery("tasks", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task(name="add")
def add(x, y):
    return x + y


if __name__ == "__main__":
    for number in itertools.count():
        time.sleep(BETWEEN_SECONDS)
        try:
            total = add.delay(number, 4).get(timeout=2)
        except Exception as error:
            print(f"celery: {error!r}", file=sys.stderr, flush=True)
            continue
        assert total == number + 4
        print("celery", flush=True)
