"""Prints the emails in some Iceberg tables, and all addresses in any of their files."""
import gzip
import json
import pathlib
import re
import sys
from urllib.parse import urlparse

import fastavro
import pyarrow.parquet


def decoded(path):
    data = path.read_bytes()
    if data.startswith(b"PAR1"):
        return str(pyarrow.parquet.ParquetFile(path).read().to_pylist())
    if data.startswith(b"Obj\x01"):
        with path.open("rb") as file:
            return str(list(fastavro.reader(file)))
    return str(gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data)


rows, stored, others = {}, set(), []
for name in sys.argv[1:]:
    table = catalog().load_table(("sales", name))
    rows[name] = sorted(email for email in table.scan().to_arrow()["email"].to_pylist() if email)
    for path in pathlib.Path(urlparse(table.location()).path).rglob("*"):
        if path.is_file():
            found = re.findall(r"[a-z]+@x\.org", decoded(path))
            stored.update(found)
            if set(found) - set(rows[name]):
                others.append(path.name)
print(json.dumps({"rows": rows, "stored": sorted(stored), "others": others}))
