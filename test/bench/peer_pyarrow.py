"""Consumes JSON orders with librdkafka and writes Parquet files with pyarrow."""
import io
import sys
import time

import pyarrow as pa
import pyarrow.json as pj
import pyarrow.parquet as pq
from confluent_kafka import Consumer, Message

broker, topic, group, folder, file_rows = sys.argv[1:]
schema = pa.schema(
    [(name, pa.int64()) for name in ("id", "customer", "quantity")]
    + [(name, pa.string()) for name in ("sku", "status", "currency", "city", "email", "note")]
    + [("price", pa.float64()), ("gift", pa.bool_()), ("created_at", pa.timestamp("us", "UTC"))]
)
# One thread and one block per batch cost the least CPU.
read = pj.ReadOptions(use_threads=False, block_size=4 << 20)
parse = pj.ParseOptions(explicit_schema=schema)
# By default, pyarrow builds a dictionary for every column, and gives most of them up.
repeating = ["quantity", "status", "currency", "city", "__kafka_topic", "__kafka_partition"]


def decode(messages):
    table = pj.read_json(io.BytesIO(b"\n".join(map(Message.value, messages))), read, parse)
    table = table.append_column("__kafka_topic", pa.repeat(topic, len(messages)))
    table = table.append_column("__kafka_partition", pa.array(list(map(Message.partition, messages)), pa.int32()))
    return table.append_column("__kafka_offset", pa.array(list(map(Message.offset, messages)), pa.int64()))


consumer = Consumer({
    "bootstrap.servers": broker,
    "group.id": group,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "fetch.queue.backoff.ms": 10,  # the default pauses for a second whenever the queue is full
})
print("startup CPU:", time.process_time_ns(), flush=True)
consumer.subscribe([topic])
tables, files = [], 0
while True:
    messages = consumer.consume(5000, 2)
    if messages:
        tables.append(decode(messages))
    if tables and (not messages or sum(map(len, tables)) >= int(file_rows)):
        pq.write_table(pa.concat_tables(tables), f"{folder}/{files}.parquet", compression="zstd", compression_level=1, use_dictionary=repeating)
        consumer.commit(asynchronous=False)
        tables, files = [], files + 1
