"""Reads with kafka-python or aiokafka. ../README.md describes the arguments and the output."""

import asyncio
import sys
import threading
from importlib import metadata

POLL_MS = 200
# kafka-python 3.0 discards the assignment of a join that ends between two polls, so one poll must cover the join.
JOIN_POLL_MS = 60_000

library, bootstrap, group, isolation, *topics = sys.argv[1:]
settings = {"bootstrap_servers": bootstrap, "group_id": group, "auto_offset_reset": "earliest"}
if isolation == "read_committed":
    settings["isolation_level"] = isolation

watcher = threading.Thread(target=sys.stdin.read, daemon=True)
watcher.start()


def encode(data):
    return "null" if data is None else data.hex()


def print_records(by_partition):
    for records in by_partition.values():
        for record in records:
            print("record", record.topic, encode(record.key), encode(record.value), sep=",")
    sys.stdout.flush()


def read_with_kafka_python():
    if metadata.version("kafka-python") == "2.0.2":
        # Its own copy of six uses an import hook that Python no longer has.
        import six

        sys.modules["kafka.vendor.six.moves"] = six.moves

    from kafka import KafkaConsumer

    consumer = KafkaConsumer(*topics, **settings)
    while watcher.is_alive():
        print_records(consumer.poll(timeout_ms=POLL_MS if consumer.assignment() else JOIN_POLL_MS))
    consumer.close()


async def read_with_aiokafka():
    from aiokafka import AIOKafkaConsumer

    async with AIOKafkaConsumer(*topics, **settings) as consumer:
        while watcher.is_alive():
            print_records(await consumer.getmany(timeout_ms=POLL_MS))


if library == "aiokafka":
    asyncio.run(read_with_aiokafka())
else:
    read_with_kafka_python()
