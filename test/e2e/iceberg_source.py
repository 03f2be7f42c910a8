"""Writes the tables that the Iceberg source reads, and compares its lake with pyiceberg's scan.
It follows the prelude of servers.IcebergServer.Python."""
import datetime, decimal, uuid
import pyarrow as pa, pyarrow.parquet as pq
from pyiceberg import types as t
from pyiceberg.partitioning import PartitionField, PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.transforms import BucketTransform, IdentityTransform

TABLE = "sales.orders"


def load():
    return catalog().load_table(TABLE)


def create(version="2", merge="true", properties={}):
    catalog().create_namespace_if_not_exists("sales")
    catalog().create_table(TABLE, Schema(t.NestedField(1, "id", t.LongType()), t.NestedField(2, "name", t.StringType())),
                           partition_spec=PartitionSpec(PartitionField(1, 1000, BucketTransform(3), "bucket")),
                           properties={"format-version": version, "write.parquet.row-group-limit": "500", **properties,
                                       "commit.manifest-merge.enabled": merge, "commit.manifest.min-count-to-merge": "3"})


def rows(start, end):
    """Appends the records [start, end) in up to two snapshots."""
    table, ids = load(), list(range(int(start), int(end)))
    for part in filter(None, (ids[:len(ids) // 2], ids[len(ids) // 2:])):
        table.append(pa.table({"id": part, "name": [f"row-{n}" for n in part]}))


def delete(condition):
    load().delete(condition)


def expire():
    table = load()
    old = [s.snapshot_id for s in table.snapshots() if s != table.current_snapshot()]
    table.maintenance.expire_snapshots().by_ids(old).commit()


def data_file():
    """Returns the path of the data file that has the id 0."""
    return next(path for task in load().scan().plan_files() if 0 in pq.read_table(path := task.file.file_path.removeprefix("file://"))["id"].to_pylist())


def roll_back():
    table = load()
    table.manage_snapshots().rollback_to_snapshot(table.current_snapshot().parent_snapshot_id).commit()


def drop():
    catalog().drop_table(TABLE)


def in_duckdb(statement):
    duck().execute(statement)


def append(table, *records):
    table.append(pa.Table.from_pylist(list(records), table.schema().as_arrow()))


def evolved():
    """Creates a table with all types, whose files have older schemas, and one that has no field ids."""
    catalog().create_namespace_if_not_exists("sales")
    point = lambda x, y: t.StructType(t.NestedField(x, "x", t.IntegerType()), t.NestedField(y, "y", t.StringType()))
    types = {"id": t.IntegerType(), "a": t.StringType(), "b": t.StringType(), "again": t.StringType(), "ratio": t.FloatType(),
             "price": t.DecimalType(9, 2), "ok": t.BooleanType(), "day": t.DateType(), "clock": t.TimeType(), "local": t.TimestampType(),
             "at": t.TimestamptzType(), "blob": t.BinaryType(), "code": t.FixedType(2), "token": t.UUIDType(), "point": point(101, 102),
             "path": t.ListType(103, point(104, 105), False), "counts": t.MapType(106, t.StringType(), 107, t.IntegerType(), False)}
    table = catalog().create_table(TABLE, Schema(*(t.NestedField(i + 1, name, kind) for i, (name, kind) in enumerate(types.items()))))
    full = {"id": -2**31, "a": "Zoë", "b": "", "again": "dropped", "ratio": 0.1, "price": decimal.Decimal("-1234567.89"), "ok": True,
            "day": datetime.date(1969, 12, 31), "clock": datetime.time(23, 59, 59, 999999), "local": datetime.datetime(1, 1, 1),
            "at": datetime.datetime(2026, 1, 31, 1, 2, 3, 456789, datetime.timezone.utc), "blob": b"\x00\xff", "code": b"ab",
            "token": uuid.UUID(int=2**127 + 5).bytes, "point": {"x": 1, "y": "p"}, "path": [{"x": 2, "y": None}, None], "counts": {"k": 3, "n": None}}
    append(table, full, {"id": 2})
    imported = table.location() + "/imported.parquet"
    pq.write_table(pa.table({"b": pa.array(["imported"], pa.large_string()), "id": pa.array([3], pa.int16()),
                             "point": pa.array([{"y": "q", "x": 4}], pa.struct([("y", pa.string()), ("x", pa.int32())]))}), imported.removeprefix("file://"))
    table.add_files([imported])
    table.update_schema().rename_column("a", "c").delete_column("again").rename_column("point.y", "label").commit()
    table.update_schema().rename_column("b", "a").add_column("again", t.LongType()).add_column(("path", "z"), t.DateType()).commit()
    with table.update_schema() as change:
        for name, wider in ("id", t.LongType()), ("ratio", t.DoubleType()), ("price", t.DecimalType(20, 2)), ("point.x", t.LongType()):
            change.update_column(name, wider)
        change.move_first("at")
    append(table, {"id": 2**40, "a": "new", "again": 7, "ratio": 0.1, "price": decimal.Decimal("123456789012345678.90"), "point": {"x": 2**40, "label": "r"}})


def without_partition_columns():
    """Appends files that lack their identity partition columns, as those of a migrated Hive table do."""
    from pyiceberg.manifest import DataFile, DataFileContent, FileFormat
    from pyiceberg.typedef import Record
    table = load()
    values = {"c": "a/b=c", "day": -1, "at": 1769821323456789, "local": -1, "clock": 86399999999, "again": 2**62 + 1, "ok": False,
              "price": decimal.Decimal("-123456789012345678.05"), "blob": b"\x00\xff"}
    with table.update_spec() as spec:
        for name in values:
            spec.add_field(name, IdentityTransform(), name)
    with table.transaction() as tx, tx.update_snapshot().fast_append() as snapshot:
        for n, partition in (10, list(values.values())), (11, [None] * len(values)):
            path = f"{table.location()}/hive-{n}.parquet"
            pq.write_table(pa.table({"id": [n]}), path.removeprefix("file://"))
            snapshot.append_data_file(DataFile.from_args(
                content=DataFileContent.DATA, file_path=path, file_format=FileFormat.PARQUET, partition=Record(*partition), record_count=1,
                file_size_in_bytes=len(table.io.new_input(path)), spec_id=table.spec().spec_id))


def lake_rows(lake, columns):
    files = glob.glob(lake + "/**/*.parquet", recursive=True)
    return [{c: row.get(c) for c in columns} for f in files for row in pq.read_table(f).to_pylist()]


def ids(lake):
    return sorted(row["id"] for row in lake_rows(lake, ["id"]))


def as_stored(value):
    """The Parquet sink stores a UUID as text, and a time of day as microseconds."""
    if isinstance(value, datetime.time):
        return ((value.hour * 60 + value.minute) * 60 + value.second) * 10**6 + value.microsecond
    return str(value) if isinstance(value, uuid.UUID) else value


def same(lake):
    """Fails unless the lake has the rows that pyiceberg reads from the table. Returns their number."""
    want = load().scan().to_arrow()
    got, want = (sorted(r, key=lambda row: row["id"]) for r in (lake_rows(lake, want.column_names), want.to_pylist()))
    assert len(got) == len(want), (len(got), len(want))
    different = [(name, g[name], w[name]) for g, w in zip(got, want) for name in w if g[name] != as_stored(w[name])]
    assert not different, different
    return len(want)


# Each argument is a call, such as "rows(0, 10)". The last result is printed.
print(json.dumps([eval(call) for call in sys.argv[1:]][-1]))
