"""Compares the tables of a Postgres source with their replicas. It follows the prelude of servers.IcebergServer.Python."""
import collections, re
import psycopg, pyarrow as pa, pyarrow.parquet as pq
from psycopg.sql import Identifier

setup = json.load(sys.stdin)

# A column's documented types, and the expressions with which the source's server computes its values from {0}.
Form = collections.namedtuple("Form", "arrow postgres in_lake in_postgres", defaults=["{0}", "{0}"])
AS_TEXT = "case when num_nulls({0}) = 0 then format('%s', {0}) end"
TEXT = Form(pa.string(), "text", AS_TEXT, AS_TEXT)
COMPACT_JSON = r"""regexp_replace({0}::text, '("(\\.|[^"\\])*")|\s', '\1', 'g')"""  # without the spaces between tokens
FORMS = {
    "boolean": Form(pa.bool_(), "boolean"),
    "smallint": Form(pa.int32(), "bigint"),
    "integer": Form(pa.int32(), "bigint"),
    "bigint": Form(pa.int64(), "bigint"),
    "real": Form(pa.float32(), "double precision", "{0}::float8", "{0}::float8"),
    "double precision": Form(pa.float64(), "double precision"),
    "bytea": Form(pa.binary(), "bytea"),
    "uuid": Form(pa.string(), "uuid", "{0}::text"),
    "date": Form(pa.date32(), "date"),
    "time without time zone": Form(pa.int64(), "time without time zone", "(extract(epoch from {0}) * 1000000)::bigint"),
    "timestamp without time zone": Form(pa.timestamp("us"), "timestamp without time zone"),
    "timestamp with time zone": Form(pa.timestamp("us", "UTC"), "timestamp with time zone"),
    "json": Form(pa.string(), "jsonb", COMPACT_JSON, "{0}::jsonb"),
    "jsonb": Form(pa.string(), "jsonb", COMPACT_JSON),
}
DOMAINS = {"price": "numeric(12,2)", "positive_price": "numeric(12,2)"}


def form_of(type):
    if type.endswith("[]"):
        element = form_of(type.removesuffix("[]"))
        each = "case when {0} is not null then array(select %s from unnest({0}) with ordinality u (e, n) order by n) end"
        return Form(pa.list_(element.arrow), "jsonb", each % element.in_lake.format("e"), "to_jsonb(%s)" % (each % element.in_postgres.format("e")))
    if digits := re.fullmatch(r"numeric\((\d+),(\d+)\)", DOMAINS.get(type, type)):
        return Form(pa.decimal128(*map(int, digits.groups())), "numeric", "{0}::numeric")
    return FORMS.get(type, TEXT)


def connect(dsn):
    db = psycopg.connect(dsn, options="-c DateStyle=ISO -c TimeZone=UTC -c IntervalStyle=iso_8601")
    db.adapters.register_loader("jsonb", psycopg.types.string.TextLoader)  # the text tells null from NULL, and 1.50 from 1.5
    return db


def column_types(db, table):
    return dict(db.execute("select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = %s::regclass and attnum > 0 and not attisdropped", [table]))


def select(db, table, expressions):
    """Returns the rows of a table with an expression for each column."""
    items = ", ".join(e.format(Identifier(c).as_string()) for c, e in expressions.items())
    return [dict(zip(expressions, row)) for row in db.execute(f"select {items} from {table}")]


def plain(type):
    """Removes the differences between Arrow's types that readers are free to choose."""
    if pa.types.is_list(type) or pa.types.is_large_list(type):
        return pa.list_(plain(type.value_type))
    return {pa.large_string(): pa.string(), pa.large_binary(): pa.binary()}.get(type, type)


def differences(key, want_types, want_rows, types, rows):
    types = {c: t for c, t in types.items() if not c.startswith("_")}
    if types != want_types:
        return [f"{c} is {types.get(c)}, want {want_types.get(c)}" for c in {*types, *want_types} if types.get(c) != want_types.get(c)]
    want, got = ({tuple(row[c] for c in key): row for row in side} for side in (want_rows, rows))
    found = [] if len(rows) == len(want_rows) > 0 else [f"{len(rows)} rows, want {len(want_rows)} and at least one"]
    found += [f"{k} is {'missing' if k in want else 'extra'}" for k in want.keys() ^ got.keys()]
    for k in want.keys() & got.keys():
        pairs = ((c, got[k][c], want[k][c]) for c in types)
        found += [f"{k}: {c} is {a!r:.80}, want {b!r:.80}" for c, a, b in pairs if a != b and not (a != a and b != b)]  # NaN equals NaN
    return found[:10]


def compare(topic):
    """Yields the name of each reader, and the differences that it sees."""
    forms = {c: TEXT if f"{topic}.{c}" in setup["text_columns"] else form_of(type) for c, type in column_types(source, topic).items()}
    key = [c for c, in source.execute("select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey) "
                                      "where indrelid = %s::regclass and indisprimary", [topic])]
    want = select(source, topic, {c: f.in_lake for c, f in forms.items()})
    for namespace in setup["namespaces"]:
        name = f"{namespace}.{topic.removeprefix('public.')}"
        copies = {"pyiceberg": lake.load_table(name).scan().to_arrow(), "DuckDB": duckdb.execute(f"select * from lake.{name}").to_arrow_table(),
                  "Spark": pq.read_table(f"{setup['spark']}/{name}")}
        for reader, rows in copies.items():
            types = {field.name: plain(field.type) for field in rows.schema}
            yield f"{reader}, {name}", differences(key, {c: f.arrow for c, f in forms.items()}, want, types, rows.select([c for c in forms if c in types]).to_pylist())

    table, forms = Identifier(topic).as_string(), {c.lower(): f._replace(in_postgres=f.in_postgres.format(Identifier(c).as_string())) for c, f in forms.items()}
    types = column_types(replica, table)
    yield f"PostgreSQL, {topic}", differences(key, {c: f.postgres for c, f in forms.items()}, select(source, topic, {c: f.in_postgres for c, f in forms.items()}),
                                              types, select(replica, table, {c: "{0}" for c in forms if c in types}))


source, replica, lake, duckdb = connect(setup["source"]), connect(setup["replica"]), catalog(), duck()
print(json.dumps([f"{reader}: {d}" for topic in setup["tables"] for reader, found in compare(topic) for d in found]))
