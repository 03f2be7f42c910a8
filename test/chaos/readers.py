# Readers of the sinks. Each takes a stream's name and a sink, and returns a list of Row.
import base64, functools, io, json, os, sys, uuid

setup = json.loads(sys.argv[1])
sys.path += [setup["pulsar_client"], setup["deltalake"]]
# Rows by file name and version, so that a check reads only new files.
parsed = {}


def typed_row(columns):
    values = {name: value for name, value in columns.items() if not name.startswith("_")}
    if isinstance(values.get("items"), str):
        values["items"] = json.loads(values["items"])
    if columns.get("_extra") is not None:
        values["_extra"] = columns["_extra"]
    if "_op" in columns:  # a row of a table's history
        values = {"op": columns["_op"], "after": values, "unchanged": columns["_unchanged"] or [], "time": columns["__kafka_timestamp"]}
    key = columns["__kafka_key"]
    return Row((columns["__kafka_partition"], columns["__kafka_offset"]), columns.get("_twg_index"), key and bytes(key), values)


@functools.cache
def store():
    import pyarrow.fs
    return pyarrow.fs.S3FileSystem(access_key=os.environ["AWS_ACCESS_KEY_ID"], secret_key=os.environ["AWS_SECRET_ACCESS_KEY"],
                                   region="us-east-1", endpoint_override=setup["endpoint"])


def objects(folder, suffix):
    import pyarrow.fs
    found = store().get_file_info(pyarrow.fs.FileSelector(f"{setup['bucket']}/{folder}", recursive=True, allow_not_found=True))
    return [info for info in found if info.is_file and info.path.endswith(suffix)]


def download(path):
    with store().open_input_stream(path, compression=None) as f:
        return io.BytesIO(f.read())


def parquet_columns(f):
    import pyarrow.parquet
    return pyarrow.parquet.ParquetFile(f).read(use_threads=False).to_pylist()


def arrow_columns(f):
    import pyarrow.ipc
    return pyarrow.ipc.open_file(f).read_all().to_pylist()


def avro_columns(f):
    import fastavro
    return fastavro.reader(f)


def ndjson_columns(f):
    import base64, datetime, decimal
    forms = {"__kafka_key": base64.b64decode, "at": datetime.datetime.fromisoformat}
    return [{name: forms[name](value) if name in forms and value is not None else value for name, value in json.loads(line, parse_float=decimal.Decimal).items()}
            for line in f]


FORMATS = {"parquet": parquet_columns, "arrow": arrow_columns, "avro": avro_columns, "ndjson": ndjson_columns}


def file_rows(path, version=None, format="parquet"):
    if (path, version) not in parsed:
        rows = [typed_row(columns) for columns in FORMATS[format](download(path))]
        for row in rows:  # a row in the folder of another day counts as changed
            if "/dt=" in path and f"/dt={row.values['at'].date()}/" not in path:
                row.values["file"] = path
        parsed[path, version] = rows
    return parsed[path, version]


def read_files(stream, sink):
    format = sink["name"] if sink["kind"] == "files" else "parquet"
    return [row for info in objects(f"{sink['place']}/{stream}", "." + format) for row in file_rows(info.path, (info.size, info.mtime_ns), format)]


iceberg_catalog = functools.cache(catalog)


def read_iceberg(stream, sink):
    from pyiceberg.exceptions import NoSuchNamespaceError, NoSuchTableError
    try:
        scan = iceberg_catalog().load_table(sink["place"]).scan()
    except (NoSuchNamespaceError, NoSuchTableError):
        return []
    if sink["final"] or sink["latest"]:
        return [typed_row(columns) for columns in scan.to_arrow().to_pylist()]
    # Without keep: latest, twgd writes no delete files, so the data files are the table.
    return [row for task in scan.plan_files() for row in file_rows(task.file.file_path.removeprefix("s3://"))]


def read_delta(stream, sink):
    """deltalake applies deletion vectors only in its SQL engine."""
    import deltalake, pyarrow
    options = {"endpoint": setup["endpoint"], "allow_http": "true", "region": "us-east-1",
               "access_key_id": os.environ["AWS_ACCESS_KEY_ID"], "secret_access_key": os.environ["AWS_SECRET_ACCESS_KEY"]}
    try:
        table = deltalake.DeltaTable(f"s3://{setup['bucket']}/{sink['place']}", storage_options=options)
    except deltalake.exceptions.TableNotFoundError:
        return []
    rows = pyarrow.table(deltalake.QueryBuilder().register("t", table).execute("select * from t").read_all())
    return [typed_row(columns) for columns in rows.to_pylist()]


def select_all(dsn, table):
    import psycopg, psycopg.rows
    with psycopg.connect(dsn, row_factory=psycopg.rows.dict_row, connect_timeout=30) as db:
        try:
            return db.execute(f"select * from {table}").fetchall()
        except psycopg.errors.UndefinedTable:
            return []


def read_postgres(stream, sink):
    return [typed_row(columns) for columns in select_all(setup["dsn"], sink["place"])]


class TopicReader:
    """Reads the committed records of a topic with one partition."""

    def __init__(self, topic):
        from confluent_kafka import Consumer, TopicPartition
        options = {"bootstrap.servers": ",".join(setup["brokers"]), "group.id": "checker", "enable.auto.commit": False, "enable.partition.eof": True}
        self.partition, self.rows, self.next = TopicPartition(topic, 0, 0), [], 0
        self.committed, self.uncommitted = (Consumer({**options, "isolation.level": level}) for level in ("read_committed", "read_uncommitted"))
        self.committed.assign([self.partition])

    def read(self):
        """Waits for open transactions, because they hide the committed ones after them."""
        from confluent_kafka import KafkaError
        _, end = self.uncommitted.get_watermark_offsets(self.partition, timeout=30)
        while self.next < end:
            message = self.committed.poll(30)
            if message is None or message.error() and message.error().code() != KafkaError._PARTITION_EOF:
                raise OSError(f"cannot read offset {self.next}: {message and message.error()}")
            self.next = message.offset()
            if not message.error():
                headers = dict(message.headers())
                self.rows.append((Row(headers["_twg_record_id"].hex(), None, message.key(), message.value()), headers))
                self.next += 1
        return self.rows


topic_reader = functools.cache(TopicReader)


def read_kafka(stream, sink):
    return decoded(stream, sink, topic_reader(sink["place"]).read())


@functools.cache
def pulsar_reader(topic):
    import logging, pulsar
    client = pulsar.Client(setup["pulsar"], operation_timeout_seconds=120, logger=logging.getLogger("pulsar"))  # not to stdout
    return client, client.create_reader(topic, pulsar.MessageId.earliest), []


def read_pulsar(stream, sink):
    """Reads a topic that is not partitioned."""
    _, reader, rows = pulsar_reader(sink["place"])
    while reader.has_message_available():
        message = reader.read_next(120_000)
        properties = message.properties()
        headers = {name.removesuffix(".base64"): base64.b64decode(text) if name.endswith(".base64") else text.encode() for name, text in properties.items()}
        rows.append((Row(properties["_twg_record_id"], None, message.partition_key().encode(), message.data()), headers))
    return decoded(stream, sink, rows)


def raw_entries(info):
    version = info.path, (info.size, info.mtime_ns)
    if version not in parsed:
        parsed[version] = list(avro_columns(download(info.path)))
    return parsed[version]


def read_raw(stream, sink):
    """A record can be both in a log and in a segment, but must be the same there."""
    rows, headers = set(), {}
    for info in objects(f"raw/{stream}", ".avro"):
        if f"/{stream}/_" not in info.path:
            for e in raw_entries(info):
                if e["kind"] == "record" and sink.get("topic") in (None, e["__kafka_topic"]):
                    place = e["__kafka_partition"], e["__kafka_offset"]
                    rows.add(Row(place, None, e["__kafka_key"], e["__kafka_value"]))
                    headers[place] = e["__kafka_headers"]
    return decoded(stream, sink, [(row, {h["key"]: h["value"] for h in headers[row.place] or []}) for row in rows])


def decoded(stream, sink, records):
    """Decodes the values of pairs of a row and its headers."""
    if sink["table"]:
        return [row._replace(values=row.values and change_event(stream, row.values, headers)) for row, headers in records]
    return [row._replace(values=row.values and row.values.decode()) for row, _ in records]


@functools.cache
def event_schema(stream, guid):
    """Without a guid, which the Pulsar sink does not pass on, the stream must have only one schema of events."""
    import fastavro
    stored = (json.loads(json.load(download(info.path))["schema"]["schema"]) for info in objects(f"raw/{stream}/_schemas", f"{guid}.json"))
    envelope, = (schema for schema in stored if schema["name"] == "Envelope")
    return fastavro.parse_schema(envelope)


def change_event(stream, value, headers):
    import fastavro
    guid = uuid.UUID(bytes=headers["__value_schema_id"][1:]) if "__value_schema_id" in headers else ""
    event = fastavro.schemaless_reader(io.BytesIO(value), event_schema(stream, guid))
    if event["after"]:
        event["after"]["items"] = json.loads(event["after"]["items"])
    return dict(event, time=event["source"]["ts_us"], keep_from=int(headers.get("__twg_keep_from", 0)))


def with_text_keys(rows):
    """Decodes the keys of the Postgres source, which are Avro records with one field."""
    import fastavro
    return [row._replace(key=row.key and fastavro.schemaless_reader(io.BytesIO(row.key), ["null", "string"]).encode()) for row in rows]


READERS = {"parquet": read_files, "files": read_files, "iceberg": read_iceberg, "delta": read_delta,
           "postgres": read_postgres, "kafka": read_kafka, "pulsar": read_pulsar, "raw": read_raw}
# These have each record's value as it was sent, instead of columns.
VERBATIM = {"kafka", "pulsar", "raw"}

