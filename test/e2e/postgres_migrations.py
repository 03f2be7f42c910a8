"""Compares all tables of a database with their replicas, once for each line of input. It follows the prelude of
servers.IcebergServer.Python. Unless the line is "all", it leaves out what pgbench is changing."""
import re
source_dsn, replica_dsn, delta_folder, delta_packages = sys.argv[1:]
sys.path.append(delta_packages)
import deltalake, psycopg, pyarrow as pa
from psycopg.sql import Identifier

ARROW = {"boolean": "bool", "integer": "int32", "bigint": "int64", "double precision": "double", "date": "date32[day]", "numeric": "decimal128(38, 9)",
         "timestamp without time zone": "timestamp[us]", "timestamp with time zone": "timestamp[us, tz=UTC]", "character varying[]": "list"}


def lake_type(sql):
    if digits := re.fullmatch(r"numeric\((\d+),(\d+)\)", sql):
        return "decimal128(%s, %s)" % digits.groups()
    return ARROW.get(re.sub(r"\(\d+\)", "", sql), "string")


def delta_type(sql):
    return re.sub(r"\(\d+,", "(38,", lake_type(sql)).replace("int32", "int64")


def connect(dsn):
    db = psycopg.connect(dsn, autocommit=True, options="-c TimeZone=UTC -c IntervalStyle=iso_8601")
    for name in "json", "jsonb", "uuid", "inet", "interval":
        db.adapters.register_loader(name, psycopg.types.string.TextLoader)
    return db


def from_postgres(db, table):
    name = Identifier("public", table).as_string()
    types = dict(db.execute("select attname, case typtype when 'e' then 'text' else format_type(atttypid, atttypmod) end from pg_attribute "
                            "join pg_type t on t.oid = atttypid where attrelid = %s::regclass and attnum > 0 and attname !~ '^_'", [name]))
    columns = ", ".join(Identifier(c).as_string() for c in types)
    return types, [dict(zip(types, row)) for row in db.execute(f"select {columns} from {name}", prepare=False)]


def from_arrow(rows):
    types = {f.name: re.sub(r"large_|_view|<.*", "", str(f.type)) for f in rows.schema if not f.name.startswith("_")}
    return types, rows.select(list(types)).to_pylist()


def from_delta(table):
    query = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(f"{delta_folder}/public.{table}"))
    return from_arrow(pa.table(query.execute("select * from t").read_all()))


READERS = {
    "psycopg": (str, lambda table: from_postgres(replica, table)),
    "pyiceberg": (lake_type, lambda table: from_arrow(lake.load_table(("shop", f"public.{table}")).scan().to_arrow())),
    "deltalake": (delta_type, from_delta),
}


def compare(reader, table, sql_types, want, ignored):
    """Returns the first difference, or None."""
    type_of, read = READERS[reader]
    try:
        types, rows = read(table)
    except Exception as e:  # the table may not exist yet
        return repr(e)
    if wrong := {(c, type_of(t)) for c, t in sql_types.items()} ^ set(types.items()):
        return f"only one side has the columns {sorted(wrong)}"
    if len(rows) != len(want):
        return f"{len(rows)} rows, want {len(want)}"
    key = [c for c, in source.execute("select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey) "
                                      "where indrelid = %s::regclass and indisprimary", [table])]
    for a, b in zip(*(sorted(side, key=lambda row: repr([row[c] for c in key])) for side in (rows, want))):
        for c in types:
            if a[c] != b[c] and c != ignored and not (sql_types[c].startswith("json") and a[c] and b[c] and json.loads(a[c]) == json.loads(b[c])):
                return f"{c} of {[b[k] for k in key]} is {a[c]!r:.80}, want {b[c]!r:.80}"


def first_difference(everything):
    tables = [t for t, in source.execute("select tablename from pg_tables where schemaname = 'public'") if everything or not t.startswith("pgbench")]
    wanted = {table: from_postgres(source, table) for table in tables}
    for reader in READERS:
        for table in tables:
            if found := compare(reader, table, *wanted[table], ignored=None if everything else "visits"):
                return f"{reader}, {table}: {found}"
    return ""


source, replica, lake = connect(source_dsn), connect(replica_dsn), catalog()
for line in sys.stdin:
    print(json.dumps(first_difference(line.strip() == "all")), flush=True)
