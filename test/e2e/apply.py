"""Compares destinations with those of a fresh load, and damages them. It follows the prelude of servers.IcebergServer.Python."""
import collections, os, shutil
import pyarrow as pa, pyarrow.parquet as pq

sys.path.append(sys.argv[1])


def files(folder, suffix):
    return glob.glob(folder + "/**/*" + suffix, recursive=True)


def periods(paths):
    return sorted({part.split("=")[0] for path in paths for part in path.split("/") if "=" in part})


def typed(tables, layout):
    types = sorted({(f.name, str(f.type).replace("large_", "").replace("_view", "")) for t in tables for f in t.schema})
    return [row for t in tables for row in t.to_pylist()], (types, layout)


def read(kind, place):
    """Returns the rows, and the types and the partitioning."""
    if kind == "parquet":
        paths = files(place, ".parquet")
        return typed([pq.ParquetFile(p).read() for p in paths], periods(paths))
    if kind == "files":
        paths = files(place, ".ndjson")
        return [json.loads(line) for p in paths for line in open(p)], periods(paths)
    if kind == "iceberg":
        t = catalog().load_table(place)
        return typed([t.scan().to_arrow()], [(t.schema().find_column_name(f.source_id), str(f.transform)) for f in t.spec().fields])
    if kind == "delta":
        from deltalake import DeltaTable, QueryBuilder
        t = DeltaTable(place)
        return typed([pa.table(QueryBuilder().register("t", t).execute("select * from t").read_all())], t.metadata().partition_columns)
    # Postgres keeps a column that a query no longer has, with nulls.
    rows = [{name: value for name, value in row.items() if value is not None} for row in place["rows"]]
    return rows, [column for column in place["types"] if any(column.split()[0] in row for row in rows)]


def counted(rows):
    return collections.Counter(repr(sorted(row.items())) for row in rows)


def compare(sinks, erased):
    for sink in sinks:
        (got, form), (want, fresh_form) = read(sink["kind"], sink["applied"]), read(sink["kind"], sink["fresh"])
        got, want = counted(got), counted(row for row in want if row["person"] not in erased)
        if form != fresh_form:
            yield f"{sink['name']} has {form}, but a fresh load {fresh_form}"
        elif got != want or not want:
            yield f"{sink['name']} has {got.total()} rows for {want.total()}; extra: {list(got - want)[:2]}; missing: {list(want - got)[:2]}"


def contents(kind, place):
    """Yields the metadata columns, and then each row's id and person."""
    rows = read(kind, place)[0]
    yield " ".join(sorted({name for row in rows for name in row if name.startswith(("_twg_", "__kafka_"))}))
    yield from sorted(f"{row['id']} {row['person']}" for row in rows)


def data_files(kind, place):
    if kind == "iceberg":
        return [task.file.file_path.removeprefix("file://") for task in catalog().load_table(place).scan().plan_files()]
    if kind == "delta":
        from deltalake import DeltaTable
        return DeltaTable(place).file_uris()
    return files(place, ".parquet") + files(place, ".ndjson")


def damage(kind, place, how):
    if how == "drop" and kind == "iceberg":
        folder = catalog().load_table(place).location().removeprefix("file://")
        catalog().drop_table(place)
        shutil.rmtree(folder)
    elif how == "drop":
        shutil.rmtree(place)
    elif how == "delete":
        os.remove(max(data_files(kind, place), key=os.path.getsize))
    else:
        path = max(data_files(kind, place), key=os.path.getsize)
        with open(path, "r+b") as f:
            f.write(b"\xff" * os.path.getsize(path))
    return []


print(json.dumps(list(globals()[sys.argv[2]](**json.load(sys.stdin)))), flush=True)
os._exit(0)  # deltalake's threads can abort the interpreter's shutdown
