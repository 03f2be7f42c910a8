"""Looks up customers in a SQLite database that has a table customers(id, name, tier).

    pip install pyarrow
    python enrich.py customers.db

Configure it as

    {name: customer, flight: {to: "grpc://127.0.0.1:8815"}, takes: [bigint], returns: "struct(name text, tier text)"}
"""

import sqlite3
import threading

import pyarrow as pa

import sidecar

parser = sidecar.options("Looks up customers in a SQLite database.")
parser.add_argument("database")
args = parser.parse_args()
database = sqlite3.connect(f"file:{args.database}?mode=ro", uri=True, check_same_thread=False)
lock = threading.Lock()


def customer(customer_id):
    with lock:  # A database error is not a Reject, so it delays the records and rejects none.
        row = database.execute("SELECT name, tier FROM customers WHERE id = ?", (customer_id,)).fetchone()
    if row is None:
        raise sidecar.Reject("unknown customer")
    return {"name": row[0], "tier": row[1]}


sidecar.serve(args, "customer", pa.struct([("name", pa.string()), ("tier", pa.string())]), customer)
