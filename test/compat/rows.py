# Prints the rows of Parquet folders (read by pyarrow) and Postgres tables (read by psycopg), by name.
import datetime, decimal, glob, json, sys, uuid
import psycopg, psycopg.rows, pyarrow.parquet


def parquet_rows(folder):
    types = {}
    for path in sorted(glob.glob(glob.escape(folder) + "/*/*/*.parquet")):
        file = pyarrow.parquet.ParquetFile(path)
        for column in file.schema:
            stored = column.physical_type, str(column.logical_type)
            if types.setdefault(column.path, stored) != stored:
                sys.exit(f"{path}: column {column.path} changed from {types[column.path]} to {stored}")
        yield from file.read().to_pylist()


def plain(value):
    if isinstance(value, datetime.datetime):
        return value.astimezone(datetime.timezone.utc).isoformat().replace("+00:00", "Z")
    if isinstance(value, decimal.Decimal) and value.as_tuple().exponent in (0, -18):  # inferred numbers, from 0.2.0 on
        return int(value) if value == int(value) else float(value)
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    raise TypeError(repr(value))


def document(value):
    return json.loads(value) if isinstance(value, str) else value


def row(r, extra):
    id = r["_twg_record_id"]  # 16 bytes in Parquet files with portable types
    out = {"RecordID": uuid.UUID(bytes=id) if isinstance(id, bytes) else id, "Offset": r["__kafka_offset"], "Time": r["__kafka_timestamp"], "Key": r["__kafka_key"].decode()}
    if "__kafka_value" in r:
        return out | {"Value": r["__kafka_value"].hex()}
    fields = {name: value for name, value in r.items() if value is not None and not name.startswith("_")}
    if extra:
        fields |= document(r["_extra"]) or {}
    fields["tags"] = document(fields.get("tags"))
    return out | {"Order": fields}


with psycopg.connect(sys.argv[1], row_factory=psycopg.rows.dict_row) as db:
    result = {}
    for name, extra in json.load(sys.stdin).items():
        rows = parquet_rows(name) if name.startswith("/") else db.execute("select * from " + name)
        result[name] = sorted((row(r, extra) for r in rows), key=lambda r: r["Offset"])
    json.dump(result, sys.stdout, default=plain)
