"""Writes Parquet files for the files source: parquet_source.py FUNCTION PATH."""
import sys
import pyarrow as pa, pyarrow.parquet as pq


def checksums(path):
    pq.write_table(pa.table({"amount": [0x1122334455, 2]}), path, compression="none", write_statistics=False, write_page_checksum=True)


def large_rows(path, **options):
    """200 MB of text in 9 MB."""
    pq.write_table(pa.table({"text": [(f"row {i} " * 20_000)[:100_000] for i in range(2000)]}), path, **options)


def large_rows_in_small_pages(path):
    large_rows(path, write_batch_size=8)


globals()[sys.argv[1]](sys.argv[2])
print("{}")
