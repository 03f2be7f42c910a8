"""Readers and writers of a Delta table. A test calls one function, whose first argument is the table's location."""
import base64, glob, os, time, urllib.parse
import pyarrow as pa
from deltalake import DeltaTable, Field, QueryBuilder, Schema, write_deltalake
from deltalake.exceptions import CommitFailedError


def place(location):
    """Returns the URI and the storage options for a location of twgd."""
    url = urllib.parse.urlparse(location)
    if url.scheme == "file":
        return url.path, None
    return f"s3://{url.netloc}{url.path}", {"endpoint": urllib.parse.parse_qs(url.query)["endpoint"][0], "allow_http": "true", "region": "us-east-1",
                                            "access_key_id": os.environ["AWS_ACCESS_KEY_ID"], "secret_access_key": os.environ["AWS_SECRET_ACCESS_KEY"]}


def table(location):
    uri, options = place(location)
    return DeltaTable(uri, storage_options=options)


def read(location, reader, query):
    """Runs a query on the table t. deltalake applies deletion vectors only in its SQL engine."""
    if reader == "deltalake":
        return pa.table(QueryBuilder().register("t", table(location)).execute(query).read_all())
    assert location.startswith("file:"), "DuckDB is not given the endpoint of the test's S3 server"
    db = duck()
    db.sql(f"create view t as select * from delta_scan('{place(location)[0]}')")
    return db.sql(query).to_arrow_table()


def lines(location, *queries):
    """Returns the rows of each query as text, by reader."""
    def text(v):
        return " ".join(map(text, v.values())) if isinstance(v, dict) else str(v)
    return {reader: [[text(row) for row in read(location, reader, q).to_pylist()] for q in queries] for reader in ("deltalake", "duckdb")}


def evaluate(location, reader, query):
    """Returns the first row of a query that DuckDB runs on the reader's rows, because deltalake lacks functions such as md5."""
    db = duck()
    db.register("t", read(location, reader, "select * from t"))
    return db.execute(query).fetchone()


def records(location, reader):
    """Returns twgd's rows in a table of bytes, in the JSON form of harness.Record."""
    def text(b):
        return None if b is None else base64.b64encode(b).decode()
    rows = read(location, reader, "select * from t where __kafka_offset is not null")
    times = rows["__kafka_timestamp"].cast(pa.int64()).to_pylist()
    return [{"Partition": r["__kafka_partition"], "Offset": r["__kafka_offset"], "Timestamp": -1 if t is None else t // 1000,
             "TimestampType": r["__kafka_timestamp_type"], "Key": text(r["__kafka_key"]), "Value": text(r["__kafka_value"]),
             "Headers": [{"Key": h["key"], "Value": text(h["value"])} for h in r["__kafka_headers"]]}
            for r, t in zip(rows.drop_columns(["__kafka_timestamp"]).to_pylist(), times)]


def types(location):
    return [f"{f.name} {f.type}" for f in pa.schema(table(location).schema().to_arrow()) if not f.name.startswith("_")]


def version(location):
    return table(location).version()


def delete(location, predicate):
    table(location).delete(predicate)


def restore(location, to):
    table(location).restore(int(to))


def optimize(location):
    t = table(location)
    t.optimize.compact()
    t.create_checkpoint()


def create(location):
    rows = pa.table({"ID": pa.array([-1], pa.int8()), "Name": ["by deltalake"], "Region": ["asia"]})
    write_deltalake(place(location)[0], rows, partition_by=["Region"], configuration={"delta.enableChangeDataFeed": "true"})


def constrain(location):
    table(location).alter.add_constraint({"positive": "abs(id) >= 0"})


def create_with_rules(location):
    """Creates a table that has generated columns, a default, a constraint, and typed statistics in its checkpoints."""
    def generated(name, kind, sql):
        return Field(name, kind, metadata={"delta.generationExpression": sql})
    columns = [Field("id", "long"), Field("ts", "timestamp"), generated("day", "date", "CAST(ts AS DATE)"),
               Field("state", "string", metadata={"CURRENT_DEFAULT": "'new'"})]
    t = DeltaTable.create(place(location)[0], Schema(columns), partition_by=["day"],
                          configuration={"delta.checkpoint.writeStatsAsStruct": "true", "delta.checkpointInterval": "2"})
    t.alter.add_constraint({"valid": "id > 0 AND id <> 13"})


def recheck(location):
    """Fails unless all rows satisfy the rules of create_with_rules."""
    table(location).alter.add_constraint({"again": "id > 0 AND id <> 13 AND (day IS NOT DISTINCT FROM CAST(ts AS DATE))"})


def checkpoint_types(location):
    """Returns the types of the parsed partition value and of two parsed bounds in the last checkpoint."""
    import pyarrow.parquet
    add = pyarrow.parquet.read_schema(max(glob.glob(place(location)[0] + "/_delta_log/*.checkpoint.parquet"))).field("add").type
    least = add.field("stats_parsed").type.field("minValues").type
    return [str(f.type) for f in (add.field("partitionValues_parsed").type.field("day"), least.field("id"), least.field("ts"))]


def rows_written(location):
    return sum(int(v["operationMetrics"]["numOutputRows"]) for v in table(location).history() if v["operation"] == "STREAMING UPDATE")


def maintain(location, rounds):
    """Appends, optimizes, checkpoints and vacuums beside twgd. Returns the number of rows that it has appended."""
    uri, options = place(location)
    appended = 0
    for _ in range(int(rounds)):
        try:
            write_deltalake(uri, pa.table({"__kafka_topic": ["another writer's"]}), mode="append", schema_mode="merge", storage_options=options)
            appended += 1
            optimize(location)
            table(location).vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
        except CommitFailedError:
            pass
        time.sleep(0.5)
    return appended


def count(location, predicate):
    return read(location, "deltalake", "select count(*) from t where " + predicate)[0][0].as_py()


def vacuum(location):
    table(location).vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False, full=True)


def skipped_by_pyarrow(location):
    """Returns the filters for a stored value with which the default reader does not return its row."""
    import pyarrow.fs, pyarrow.parquet
    # With deltalake's own file system, pyarrow's threads can abort the interpreter when it exits.
    t = table(location).to_pyarrow_dataset(filesystem=pyarrow.fs.SubTreeFileSystem(place(location)[0], pyarrow.fs.LocalFileSystem()))
    rows = t.to_table().to_pylist()
    filters = [(row["id"], (name, op, v)) for row in rows for name, v in row.items() if v is not None and v == v for op in ("=", ">=", "<=")]
    return [str(f) for id, f in filters if id not in t.to_table(filter=pyarrow.parquet.filters_to_expression([f]))["id"].to_pylist()] if filters else ["no rows"]
