"""Converts the rows of a replica in a lake to JSON for PostgreSQL's jsonb_populate_recordset."""
import datetime, decimal, uuid

CONVERTERS = {"doc": json.loads, "ref": lambda v: str(uuid.UUID(bytes=v) if isinstance(v, bytes) else v),
              "clock": lambda v: str(datetime.timedelta(microseconds=v) if isinstance(v, int) else v)}


def plain(value):
    if isinstance(value, bytes):
        return "\\x" + value.hex()
    return str(value) if isinstance(value, (datetime.date, decimal.Decimal)) else value


def described(rows):
    """Returns the types and the rows of an Arrow table, without twgd's columns."""
    rows = rows.select([name for name in rows.column_names if name == "__deleted" or not name.startswith("_")])
    return {"Types": {f.name: str(f.type) for f in rows.schema},
            "Rows": [{c: v if v is None else CONVERTERS.get(c, plain)(v) for c, v in row.items()} for row in rows.to_pylist()]}
