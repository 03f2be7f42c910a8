"""Compares tables of keep: latest with a model. It follows the prelude of servers.IcebergServer.Python."""
import datetime, decimal
import pyarrow.parquet as pq

UNCHANGED = "__debezium_unavailable_value"
TYPES = {"id": "long", "region": "string", "price": "decimal(12, 2)", "day": "date", "at": "timestamptz", "ok": "boolean",
         "ratio": "double", "body": "string", "tags": "list<string>"}
PARSERS = {"price": decimal.Decimal, "day": datetime.date.fromisoformat, "at": datetime.datetime.fromisoformat}


def model(events):
    """Applies Debezium's events in order."""
    rows = {}
    for e in events:
        if e["op"] == "t":
            rows.clear()
        elif e["op"] == "d":
            rows.pop(e["before"]["id"], None)
        else:
            old = rows.get(e["after"]["id"], {})
            rows[e["after"]["id"]] = {c: old.get(c) if v in (UNCHANGED, [UNCHANGED]) else PARSERS[c](v) if c in PARSERS and v else v
                                      for c, v in e["after"].items()}
    return rows


def typed(value):
    if isinstance(value, datetime.datetime):
        return "instant", value.astimezone(datetime.timezone.utc).isoformat() if value.tzinfo else value
    return repr(value)


def differences(reader, rows, want):
    got = sorted(([typed(r[c]) for c in TYPES] for r in rows), key=str)
    expected = sorted(([typed(r.get(c)) for c in TYPES] for r in want.values()), key=str)
    if got == expected:
        return []
    return [f"{reader}: {len(got)} rows instead of {len(expected)}; wrong: {[r for r in got if r not in expected][:2]}, "
            f"missing: {[r for r in expected if r not in got][:2]}"]


def check(name, want, export):
    table = catalog().load_table(name)
    problems = [f"{c} is {table.schema().find_type(c)}" for c, t in TYPES.items() if str(table.schema().find_type(c)) != t]
    problems += differences("pyiceberg", table.scan().to_arrow().to_pylist(), want)
    problems += differences("DuckDB", duck().execute(f"select * from lake.{name}").to_arrow_table().to_pylist(), want)
    if export:
        problems += differences("Spark", pq.read_table(f"{export}/{name}").to_pylist(), want)
    for manifest in table.current_snapshot().manifests(table.io):
        problems += [f"{e.data_file.file_path} has equality deletes" for e in manifest.fetch_manifest_entry(table.io) if e.data_file.content == 2]
    return [f"{name}: {p}" for p in problems]


want = model(json.load(sys.stdin))
assert want
print(json.dumps([p for name in sys.argv[2:] for p in check(name, want, sys.argv[1])]))
