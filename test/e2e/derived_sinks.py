"""Prints the rows of a derived table in a sink, as JSON objects: READER ARGS."""
import glob, json, sys, uuid
import pyarrow as pa, pyarrow.parquet as pq


def rows_of(table, index_required=False):
    if index_required and "_twg_index" in table.schema.names:
        field = table.schema.field("_twg_index")
        assert field.type == pa.int32() and not field.nullable, field
    return table.to_pylist()


def pyarrow_files(folder):
    return [r for f in glob.glob(folder + "/**/*.parquet", recursive=True) for r in rows_of(pq.read_table(f), True)]


def duckdb_files(folder):
    import duckdb
    return rows_of(duckdb.execute("select * from read_parquet(?, union_by_name = true)", [folder + "/**/*.parquet"]).to_arrow_table())


def pyiceberg_table(name):
    return rows_of(catalog().load_table(name).scan().to_arrow(), True)


def duckdb_table(name):
    return rows_of(duck().execute("select * from lake." + name).to_arrow_table())


def arrow_streams(folder):
    return [r for f in glob.glob(folder + "/*.arrows") for r in rows_of(pa.ipc.open_stream(f).read_all())]


def kafka_topic(brokers, topic):
    from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "derived", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True})
    unfinished, rows = set(consumer.list_topics(topic, 60).topics[topic].partitions), []
    consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for n in unfinished])
    while unfinished:
        m = consumer.poll(120)
        if m.error() is None:
            headers, row = dict(m.headers()), json.loads(m.value() or "{}")
            assert headers.get("_twg_index", b"None").decode() == str(row.get("_twg_index")), (headers, row)
            rows.append(row | {"_twg_record_id": headers["_twg_record_id"].decode(), "__kafka_key": m.key(), "__kafka_tombstone": m.value() is None,
                               "headers": [name for name, _ in m.headers()]})
        elif m.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard(m.partition())
        else:
            sys.exit(str(m.error()))
    consumer.close()
    return rows


def plain(row):
    if isinstance(row["_twg_record_id"], bytes):
        row["_twg_record_id"] = uuid.UUID(bytes=row["_twg_record_id"])
    return row | {"key": None if row["__kafka_key"] is None else row["__kafka_key"].decode()}


print(json.dumps([plain(r) for r in globals()[sys.argv[1]](*sys.argv[2:])], default=str))
