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
    if kind == "arrow":
        return typed([pa.ipc.open_file(p).read_all() for p in files(place, ".arrow")], [])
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


def snapshot(sinks):
    """Yields the rows of each sink, as sorted lines that start with the id and the quantity."""
    for sink in sinks:
        rows = read(sink["kind"], sink["applied"])[0]
        yield "\n".join(sorted(f"{row['id']} {float(row['qty'])} {sorted(row.items())}" for row in rows))


def comment(iceberg, delta):
    """Gives the column qty a comment, and the Delta table a constraint."""
    from deltalake import DeltaTable
    with catalog().load_table(iceberg).update_schema() as update:
        update.update_column("qty", doc="pieces")
    DeltaTable(delta).alter.set_column_metadata("qty", {"comment": "pieces"})
    DeltaTable(delta).alter.add_constraint({"known": "region <> 'none'"})
    return []


def rename(place):
    with catalog().load_table(place).update_schema() as update:
        update.rename_column("qty", "quantity")
    return []


def quantities(place):
    return sorted(str(row["quantity"]) for row in read("iceberg", place)[0])


def history(iceberg, delta):
    """Yields a lost comment, and each version in which a reader could have seen a null quantity."""
    from deltalake import DeltaTable
    table, log = catalog().load_table(iceberg), DeltaTable(delta)
    comments = table.schema().find_field("qty").doc, next(f for f in log.schema().fields if f.name == "qty").metadata.get("comment")
    if comments != ("pieces", "pieces"):
        yield f"the comments are {comments}"
    versions = [table.scan(snapshot_id=s.snapshot_id).to_arrow() for s in table.snapshots()]
    versions += [DeltaTable(delta, version=v).to_pyarrow_table() for v in range(log.version() + 1)]
    yield from (f"version {i} has nulls" for i, rows in enumerate(versions) if len(rows) and rows["qty"].null_count)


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
