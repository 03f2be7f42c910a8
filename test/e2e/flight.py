"""Flight clients and servers, written with pyarrow. The arguments are a function's name and its own."""
import datetime as dt
import decimal
import glob
import json
import ssl
import sys
import time
import urllib.request
import uuid

import pyarrow as pa
import pyarrow.flight as fl
import pyarrow.parquet as pq

AUTHORIZATION = "Bearer s3cret"
OPTIONS = fl.FlightCallOptions(headers=[(b"authorization", AUTHORIZATION.encode())])
NUMBERED = pa.schema([("id", pa.int64()), ("name", pa.string())])
PER_BATCH = 500


def contents(path):
    with open(path, "rb") as f:
        return f.read()


def numbered(first, end):
    ids = range(first, min(first + PER_BATCH, end))
    return pa.record_batch([list(ids), [f"row-{i}" for i in ids]], schema=NUMBERED)


def put(address, ca, batches, options=OPTIONS):
    """Uploads (identity, batch) pairs, and resends those that were not acknowledged."""
    while batches:
        try:
            with fl.connect("grpc+tls://" + address, tls_root_certs=contents(ca)) as client:
                writer, results = client.do_put(fl.FlightDescriptor.for_path("any"), batches[0][1].schema, options)
                with writer:
                    for identity, batch in batches:
                        writer.write_with_metadata(batch, identity.encode())
                    number = 0
                    while batches and (result := results.read()) is not None:
                        number += 1
                        assert json.loads(result.to_pybytes()) == {"batch": number}
                        batches.pop(0)
        except fl.FlightUnavailableError:
            time.sleep(0.2)


def put_numbered(address, ca, first, end):
    put(address, ca, [(str(i), numbered(i, int(end))) for i in range(int(first), int(end), PER_BATCH)])


def typed():
    """Returns a table with many types, and the rows that the lake must have for it."""
    instant = dt.datetime(2026, 3, 29, 1, 2, 3, tzinfo=dt.timezone.utc)
    same = {
        "id": (pa.int8(), -128), "u32": (pa.uint32(), 2**32 - 1), "u64": (pa.uint64(), 2**64 - 1),
        "f32": (pa.float32(), 1.5), "f64": (pa.float64(), 0.1 + 0.2), "flag": (pa.bool_(), True),
        "Unit Price (€)": (pa.decimal128(38, 4), decimal.Decimal("-1234567890123456789012.3456")),
        "day": (pa.date32(), dt.date(1969, 12, 31)), "day64": (pa.date64(), dt.date(2026, 1, 2)),
        "clock": (pa.time64("ns"), dt.time(23, 59, 59, 999999)),
        "instant": (pa.timestamp("s", "+02:00"), instant),
        "local": (pa.timestamp("us"), instant.replace(tzinfo=None, microsecond=7)),
        "view": (pa.string_view(), "more than twelve bytes, é"), "blob": (pa.large_binary(), b"\0\xff"),
        "word": (pa.dictionary(pa.int8(), pa.string()), "a"), "uid": (pa.uuid(), uuid.UUID(int=2**127 + 1)),
        "items": (pa.list_(pa.struct([("n", pa.int32())])), [{"n": 1}, None, {"n": None}]),
        "tags": (pa.map_(pa.string(), pa.int64()), [("a", 1), ("b", None)]),
        "nanos": (pa.timestamp("ns"), 1_700_000_000_123_456_789), "took": (pa.duration("ms"), 1500),
    }
    columns = {name: pa.array([value.bytes if t == pa.uuid() else value, None], t) for name, (t, value) in same.items()}
    portable = {"clock": 86_399_999_999, "uid": "80000000-0000-0000-0000-000000000001"}  # see docs/internals/formats/parquet.md
    return pa.table(columns), [{name: value for name, (_, value) in same.items()} | portable, dict.fromkeys(same)]


def send_typed(flight_address, http_address, ca):
    table, _ = typed()
    zstd = pa.ipc.IpcWriteOptions(compression="zstd")
    options = fl.FlightCallOptions(headers=[(b"authorization", AUTHORIZATION.encode())], write_options=zstd)
    put(flight_address, ca, [("", batch) for batch in table.to_batches(1)], options)
    body = pa.BufferOutputStream()
    with pa.ipc.new_stream(body, table.schema, options=pa.ipc.IpcWriteOptions(compression="lz4")) as writer:
        writer.write_table(table)
    trust = ssl.create_default_context(cafile=ca)
    trust.verify_flags &= ~ssl.VERIFY_X509_STRICT
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
    headers = {"Authorization": AUTHORIZATION, "Content-Type": "application/vnd.apache.arrow.stream"}
    opener.open(urllib.request.Request("https://" + http_address, body.getvalue().to_pybytes(), headers)).close()


def compare_typed(*lakes):
    """Returns the differences, once each lake has all rows."""
    _, want = typed()
    differences = []
    for lake in lakes:
        rows = []
        while len(rows) < len(want):
            time.sleep(0.1)
            rows = [row for f in glob.glob(lake + "/**/*.parquet", recursive=True) for row in pq.ParquetFile(f).read().to_pylist()]
        rows.sort(key=lambda row: row["__kafka_offset"])
        for got, expected in zip(rows, want, strict=True):
            differences += [f"{lake}: {k} is {got.get(k, 'missing')!r}, want {v!r}" for k, v in expected.items() if got.get(k, "missing") != v]
    return differences


class RequireToken(fl.ServerMiddlewareFactory):
    def start_call(self, info, headers):
        if headers.get("authorization") != [AUTHORIZATION]:
            raise fl.FlightUnauthenticatedError("wrong token")


class Server(fl.FlightServerBase):
    """The path "typed" has an endpoint for each row. "numbered" never ends, and has as many rows as a file says."""

    def __init__(self, address, pem, count_file):
        super().__init__("grpc+tls://" + address, tls_certificates=[(contents(pem), contents(pem))], middleware={"token": RequireToken()})
        self.address, self.count_file = address, count_file

    def get_flight_info(self, context, descriptor):
        if descriptor.path == [b"numbered"]:
            return fl.FlightInfo(NUMBERED, descriptor, [fl.FlightEndpoint(b"numbered", [])], -1, -1)
        endpoints = [fl.FlightEndpoint(b"0", []), fl.FlightEndpoint(b"1", ["grpc+tls://" + self.address])]
        return fl.FlightInfo(typed()[0].schema, descriptor, endpoints, -1, -1)

    def do_get(self, context, ticket):
        if ticket.ticket == b"numbered":
            return fl.GeneratorStream(NUMBERED, self.follow(context))
        return fl.RecordBatchStream(typed()[0].slice(int(ticket.ticket), 1))

    def follow(self, context):
        sent = 0
        while not context.is_cancelled():
            batch = numbered(sent, int(contents(self.count_file) or 0))
            if batch.num_rows == 0:
                time.sleep(0.05)
                continue
            sent += batch.num_rows
            yield batch


def serve(*args):
    Server(*args).serve()


print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
