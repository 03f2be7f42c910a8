"""Reads the sinks of testdata/replicas.yaml, unfinished.yaml, requests.yaml and markers/*.yaml. It follows the prelude of
servers.IcebergServer.Python. The input maps "reader place" to the columns to return."""
import datetime, glob, gzip, json, sys
import pyarrow as pa, pyarrow.parquet as pq

state, dsn, broker, deltalake_path = sys.argv[1:]
sys.path.append(deltalake_path)


def files(folder, extension, read):
    return [row for file in glob.glob(f"{glob.escape(state)}/{folder}/**/*.{extension}", recursive=True) for row in read(file)]


def parquet(folder):
    return files(folder, "parquet", lambda file: pq.read_table(file).to_pylist())


def arrow(folder):
    return files(folder, "arrow", lambda file: pa.ipc.open_file(file).read_all().to_pylist())


def avro(folder):
    import fastavro
    return files(folder, "avro", lambda file: fastavro.reader(open(file, "rb")))


def ndjson(folder):
    return files(folder, "ndjson.gz", lambda file: map(json.loads, gzip.open(file)))


def delta(name):
    from deltalake import DeltaTable, QueryBuilder  # only a query applies deletion vectors
    return pa.table(QueryBuilder().register("t", DeltaTable(f"{state}/delta/{name}")).execute("select * from t").read_all()).to_pylist()


def iceberg(name):
    return catalog().load_table(name).scan().to_arrow().to_pylist()


def postgres(name):
    import psycopg, psycopg.rows
    with psycopg.connect(dsn, row_factory=psycopg.rows.dict_row) as db:
        return db.execute(f"select * from {name}").fetchall()


def messages(topic):
    from confluent_kafka import Consumer, KafkaError, TopicPartition
    consumer = Consumer({"bootstrap.servers": broker, "group.id": "reader", "isolation.level": "read_committed", "enable.partition.eof": True,
                         "enable.auto.commit": False, "enable.metrics.push": False, "fetch.wait.max.ms": 10})
    unread = set(consumer.list_topics(topic, 120).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, partition, 0) for partition in unread])
    while unread:
        message = consumer.poll(120)
        assert message is not None, f"{topic} did not end"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            unread.discard(message.partition())
        else:
            yield message
    consumer.close()


def kafka(topic):
    return [json.loads(message.value()) for message in messages(topic)]


def compacted(topic):
    return {message.key(): json.loads(message.value()) for message in messages(topic)}.values()


def times_since(earliest):
    """Reads the completeness times of markers/times.yaml as the manual describes it, and omits those before a time."""
    from deltalake import DeltaTable
    key = "twgd.complete-through.times."
    [file] = glob.glob(f"{glob.escape(state)}/lake/times/*/_twg_complete")
    commits = [commit.get("operationParameters", {}) for commit in DeltaTable(f"{state}/delta/times").history()]  # the newest first
    [row] = [row for row in postgres("_twg_complete") if row["stream"] == "times"]
    times = {"lake": open(file).read().strip(),
             "delta": next(commit[key + "delta"] for commit in commits if key + "delta" in commit),
             "iceberg": catalog().load_table("sales.times").current_snapshot().summary[key + "iceberg"],
             "db": row["complete_through"].astimezone(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")}
    return [{"sink": sink, "time": time} for sink, time in times.items() if time >= earliest]  # all have the same form


def lines(sink, columns):
    reader, place = sink.split()
    return sorted(" ".join(str(row[column]) for column in columns.split()) for row in globals()[reader](place))


print(json.dumps({sink: lines(sink, columns) for sink, columns in json.load(sys.stdin).items()}))
