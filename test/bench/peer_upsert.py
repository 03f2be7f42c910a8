"""Applies Debezium's events to a table with librdkafka, COPY and an upsert, and prints the CPU seconds."""
import json
import sys
import time
from datetime import datetime, timedelta

import psycopg
from confluent_kafka import Consumer

broker, topic, group, dsn, records = sys.argv[1:]
columns = "id customer quantity sku status currency city email note price gift created_at".split()
epoch = datetime(1970, 1, 1)
db = psycopg.connect(dsn)
db.execute("""create table peer (id bigint primary key, customer bigint, quantity bigint, sku text, status text, currency text,
    city text, email text, note text, price double precision, gift boolean, created_at timestamp)""")
db.execute("create temporary table staged (like peer) on commit delete rows")
consumer = Consumer({
    "bootstrap.servers": broker,
    "group.id": group,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "fetch.queue.backoff.ms": 10,
})
start, left = time.process_time(), int(records)
consumer.subscribe([topic])
while left > 0:
    messages = consumer.consume(min(5000, left), 2)
    if not messages:
        continue
    left -= len(messages)
    latest = {}
    for message in messages:
        value = message.value()
        # The schema is the larger part of each event, and is not parsed.
        after = json.loads(value[value.rindex(b'"payload":') + 10:-1])["after"]
        after["created_at"] = epoch + timedelta(microseconds=after["created_at"])
        latest[after["id"]] = after
    with db.cursor().copy("copy staged from stdin") as copy:
        for row in latest.values():
            copy.write_row([row[c] for c in columns])
    db.execute("insert into peer table staged on conflict (id) do update set " + ", ".join(f"{c} = excluded.{c}" for c in columns[1:]))
    db.commit()
    consumer.commit(asynchronous=False)
print(json.dumps(time.process_time() - start))
consumer.close()
