"""Shared by the job scripts. `../queues` sets REDIS_URL and RUNS_FILE, and describes their commands."""

import os
import sys

URL = os.environ["REDIS_URL"]


def record_run(number):
    with open(os.environ["RUNS_FILE"], "a") as file:
        file.write(f"{number}\n")


def main(enqueue, count_unfinished):
    if sys.argv[1] == "unfinished":
        print(count_unfinished())
    else:
        for line in sys.stdin:
            enqueue(int(line))
