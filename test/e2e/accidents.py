"""Damages tables as people and other programs do, and reads them. It follows the prelude of servers.IcebergServer.Python."""
import collections, os, pickle
import pyarrow as pa, pyarrow.fs, pyarrow.parquet as pq

sys.path.append(sys.argv[1])
import deltalake

job = json.load(sys.stdin)
lake = catalog()
fs, scheme, storage = pyarrow.fs.LocalFileSystem(), "", None
if job["s3"]:
    endpoint, key, secret = job["s3"]
    fs, scheme = pyarrow.fs.S3FileSystem(access_key=key, secret_key=secret, region="us-east-1", endpoint_override=endpoint), "s3://"
    storage = {"endpoint": endpoint, "access_key_id": key, "secret_access_key": secret, "region": "us-east-1", "allow_http": "true"}


def path_of(url):
    return url.removeprefix("file://").removeprefix("s3://")


def get(path):
    with fs.open_input_stream(path, compression=None) as f:
        return f.read()


def put(path, body):
    with fs.open_output_stream(path, compression=None) as f:
        f.write(body)


class Table:
    """Has a method for each accident."""

    def __init__(self, place):
        self.folder = place
        self.saved = os.path.join(job["dir"], place.replace("/", "_"))

    def objects(self):
        return sorted(f.path for f in fs.get_file_info(pyarrow.fs.FileSelector(self.folder, recursive=True)) if f.is_file)

    def back_up(self):
        with open(self.saved, "wb") as f:
            pickle.dump({path: get(path) for path in self.objects()}, f)

    def backup(self):
        with open(self.saved, "rb") as f:
            return pickle.load(f)

    def victim(self):
        return min(set(self.data_files()) - set(self.backup()))

    def none(self):
        pass

    def deleted_file(self):
        fs.delete_file(self.victim())

    def lifecycle_rule(self):
        for path in set(self.backup()) & set(self.objects()):
            fs.delete_file(path)

    def older_backup(self):
        old = self.backup()
        for path in set(self.objects()) - set(old):
            fs.delete_file(path)
        for path, body in old.items():
            put(path, body)

    def flipped_byte(self):
        path = self.victim()
        body = bytearray(get(path))
        body[self.byte_of_a_value(bytes(body))] ^= 0xFF
        put(path, body)

    def byte_of_a_value(self, body):
        group = pq.ParquetFile(pa.BufferReader(body)).metadata.row_group(0)
        c = next(c for c in map(group.column, range(group.num_columns)) if c.path_in_schema == "qty")
        return (c.dictionary_page_offset or c.data_page_offset) + c.total_compressed_size * 2 // 3

    def changed_value(self):
        self.rewrite(lambda t: pa.Table.from_pylist([{**row, "qty": row["qty"] + (i == 0)} for i, row in enumerate(t.to_pylist())], t.schema))

    def dropped_column(self):
        self.rewrite(lambda t: t.drop_columns("qty"))

    def doubled_row(self):
        self.append(self.scan().slice(0, 1))

    def foreign_row(self):
        t = self.scan()
        row = t.to_pylist()[0]
        required = {f.name: "other" if isinstance(row[f.name], str) else row[f.name] for f in t.schema if not f.nullable}
        self.append(pa.Table.from_pylist([{**required, "id": -1, "qty": 0}], t.schema))

    def rows(self):
        return self.scan().to_pylist()


class Parquet(Table):
    suffix = ".parquet"

    def data_files(self):
        return [path for path in self.objects() if path.endswith(self.suffix)]

    def read(self, path):
        f = pq.ParquetFile(pa.BufferReader(get(path)))
        return f.read().replace_schema_metadata(f.metadata.metadata)

    def write(self, path, t):
        pq.write_table(t, path, filesystem=fs)

    def rows(self):
        return [row for path in self.data_files() for row in self.read(path).to_pylist()]

    def rewrite(self, change):
        path = self.victim()
        self.write(path, change(self.read(path)))

    def doubled_row(self):
        self.rewrite(lambda t: pa.concat_tables([t.slice(0, 1), t]))

    def foreign_row(self):
        self.write(os.path.dirname(self.victim()) + "/added" + self.suffix, pa.table({"id": [-1], "qty": [0]}))

    def truncate(self):
        for path in self.data_files():
            fs.delete_file(path)


class Files(Parquet):
    suffix = ".ndjson"

    def read(self, path):
        return pa.Table.from_pylist([json.loads(line) for line in get(path).splitlines()])

    def write(self, path, t):
        put(path, "".join(json.dumps(row) + "\n" for row in t.to_pylist()).encode())

    def byte_of_a_value(self, body):
        return body.index(b'"qty":') + len('"qty":')


class Delta(Table):
    def __init__(self, place):
        super().__init__(place)
        self.table = deltalake.DeltaTable(scheme + place, storage_options=storage)

    def data_files(self):
        return map(path_of, self.table.file_uris())

    def scan(self):
        rows = pa.table(deltalake.QueryBuilder().register("t", self.table).execute("select * from t").read_all())
        return pa.Table.from_pylist(rows.to_pylist(), pa.schema(self.table.schema().to_arrow()))

    def rewrite(self, change):
        deltalake.write_deltalake(self.table, change(self.scan()), mode="overwrite", schema_mode="overwrite")

    def append(self, rows):
        deltalake.write_deltalake(self.table, rows, mode="append")

    def truncate(self):
        self.table.delete()


class Iceberg(Table):
    def __init__(self, place):
        self.table = lake.load_table(place)
        super().__init__(path_of(self.table.location()))

    def data_files(self):
        return [path_of(task.file.file_path) for task in self.table.scan().plan_files()]

    def scan(self):
        return self.table.scan().to_arrow()

    def rewrite(self, change):
        self.table.overwrite(change(self.scan()))

    def append(self, rows):
        self.table.append(rows)

    def truncate(self):
        self.table.delete()

    def dropped_column(self):
        self.table.update_schema().delete_column("qty").commit()

    def older_backup(self):
        lake.drop_table(self.table.name())
        super().older_backup()
        lake.register_table(self.table.name(), (scheme or "file://") + max(path for path in self.backup() if path.endswith(".metadata.json")))


def run(sink):
    table = globals()[sink["Kind"].title()](sink["Place"])
    if sys.argv[2] == "read":
        return [f"{row['id']} {row.get('qty')} {row.get('note') or ''}" for row in table.rows()]
    return getattr(table, sink["Accident"] if sys.argv[2] == "damage" else "back_up")()


results = collections.defaultdict(dict)
for sink in job["sinks"]:
    try:
        results["rows"][sink["Place"]] = run(sink)
    except Exception as e:
        results["errors"][sink["Place"]] = repr(e)
print(json.dumps(results), flush=True)
os._exit(0)  # deltalake's threads can abort the interpreter's shutdown
