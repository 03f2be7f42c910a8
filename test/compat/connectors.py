"""The producers and readers of the connector tests. The arguments are a function's name and its own.
Functions that use Iceberg follow the prelude of servers.IcebergServer.Python."""
import glob, gzip, json, os, pathlib, sys, time
import pyarrow as pa, pyarrow.parquet as pq

SCHEMA = pa.schema({"id": pa.int64(), "name": pa.string()})
FIRST_ID = 2**53 + 1


def rows(ids):
    return [{"id": FIRST_ID + i, "name": f"Zoë {i}"} for i in ids]


def table(ids):
    return pa.Table.from_pylist(rows(ids), SCHEMA)


def write_files(folder, start, end):
    """Appends to a CSV and an NDJSON file, and adds a compressed and a Parquet file."""
    inbox = pathlib.Path(folder)
    inbox.mkdir(exist_ok=True)
    a, b, c, d = (range(int(start) + n, int(end), 4) for n in range(4))
    lines = lambda ids: "".join(json.dumps(row) + "\n" for row in rows(ids))
    with open(inbox / "growing.csv", "a", encoding="utf-8") as f:
        f.write(("" if f.tell() else "id;name\n") + "".join("{id};{name}\n".format(**row) for row in rows(a)))
    with open(inbox / "growing.ndjson", "a") as f:
        f.write(lines(b))
    (inbox / "new.tmp").write_bytes(gzip.compress(lines(c).encode()))
    os.rename(inbox / "new.tmp", inbox / f"{start}.ndjson.gz")
    pq.write_table(table(d), inbox / "new.tmp")
    os.rename(inbox / "new.tmp", inbox / f"{start}.parquet")


def append_iceberg(start, end):
    catalog().create_namespace_if_not_exists("sales")
    catalog().create_table_if_not_exists("sales.source", SCHEMA).append(table(range(int(start), int(end))))


def append_delta(folder, start, end):
    from deltalake import write_deltalake
    write_deltalake(folder, table(range(int(start), int(end))), mode="append")


def upload(address, end):
    """Uploads the rows below end in batches of ten, each with its first number as the identity."""
    import pyarrow.flight as fl
    with fl.connect("grpc://" + address) as client:
        client.wait_for_available(120)
        writer, _ = client.do_put(fl.FlightDescriptor.for_path("orders"), SCHEMA)
        with writer:
            for first in range(0, int(end), 10):
                writer.write_with_metadata(table(range(first, first + 10)).to_batches()[0], b"%d" % first)


def serve_flight(address, count_file):
    """The first endpoint has ten rows. The second never ends, and follows the number in a file."""
    import pyarrow.flight as fl

    def follow(context, sent):
        while not context.is_cancelled():
            count = int(pathlib.Path(count_file).read_text() or 0)
            if count > sent:
                yield table(range(sent, count))
                sent = count
            time.sleep(0.1)

    class Server(fl.FlightServerBase):
        def get_flight_info(self, context, descriptor):
            return fl.FlightInfo(SCHEMA, descriptor, [fl.FlightEndpoint(b"first", []), fl.FlightEndpoint(b"rest", [])], -1, -1)

        def do_get(self, context, ticket):
            return fl.RecordBatchStream(table(range(10))) if ticket.ticket == b"first" else fl.GeneratorStream(SCHEMA, follow(context, 10))

    Server("grpc://" + address).serve()


def table_locations():
    return {".".join(name): catalog().load_table(name).metadata_location for name in catalog().list_tables("sales")}


def register_tables():
    catalog().create_namespace_if_not_exists("sales")
    for name in catalog().list_tables("sales"):
        catalog().drop_table(name)
    for name, location in json.load(sys.stdin).items():
        catalog().register_table(name, location)


def read(dsn):
    """Returns the ids and names in Parquet folders, Iceberg tables and Postgres tables."""
    import psycopg, psycopg.rows

    def rows_of(sink):
        if sink.startswith("/"):
            return [row for file in glob.glob(glob.escape(sink) + "/**/*.parquet", recursive=True) for row in pq.read_table(file).to_pylist()]
        if sink.startswith("sales."):
            return catalog().load_table(sink).scan().to_arrow().to_pylist()
        return db.execute(f'select * from "{sink}"')

    def number(value):  # Postgres has inferred numbers as numeric; a float stays one, and fails the comparison
        return value if isinstance(value, (float, str)) else int(value)

    with psycopg.connect(dsn, row_factory=psycopg.rows.dict_row) as db:
        return {sink: sorted(f"{number(row['id'])!r} {row['name']}" for row in rows_of(sink)) for sink in json.load(sys.stdin)}


print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
