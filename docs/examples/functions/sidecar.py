"""Serves a Python function to twgd over Arrow Flight. Requires pyarrow."""

import argparse
import hmac
import os
import pathlib
import traceback

import pyarrow as pa
import pyarrow.flight as flight


class Reject(Exception):
    """Rejects the record of one row. The message is stored in the reject log, so it must not quote a value."""


class Sidecar(flight.FlightServerBase):
    def __init__(self, location, name, returns, function, **options):
        self.name, self.function = name, function
        self.schema = pa.schema([("result", returns), ("error", pa.string())])
        super().__init__(location, **options)

    def do_exchange(self, context, descriptor, reader, writer):
        if descriptor.path != [self.name.encode()]:
            raise NotImplementedError(f"this sidecar only has the function {self.name}")
        writer.begin(self.schema)
        for chunk in reader:
            rows = [self.row(arguments) for arguments in zip(*(column.to_pylist() for column in chunk.data.columns))]
            writer.write_table(pa.Table.from_pylist(rows, self.schema))

    def row(self, arguments):
        try:
            return {"result": self.function(*arguments)}
        except Reject as reason:
            return {"error": str(reason)}
        except Exception as fault:
            # twgd retries the call. Its status shows the message, so the details stay in this log.
            traceback.print_exc()
            raise flight.FlightInternalError(f"{self.name} raised {type(fault).__name__}") from None


class RequireToken(flight.ServerMiddlewareFactory):
    def __init__(self, token):
        self.expected = f"Bearer {token}".encode()

    def start_call(self, info, headers):
        if not any(hmac.compare_digest(value.encode(), self.expected) for value in headers.get("authorization", [])):
            raise flight.FlightUnauthenticatedError("invalid token")


def options(description):
    """Returns a parser for the options of serve."""
    parser = argparse.ArgumentParser(description=description, epilog="If SIDECAR_TOKEN is set, calls must carry that token.")
    parser.add_argument("--listen", default="127.0.0.1:8815", metavar="HOST:PORT")
    parser.add_argument("--tls", nargs=2, type=pathlib.Path, metavar=("CERT_FILE", "KEY_FILE"))
    return parser


def serve(args, name, returns, function):
    """Calls function for each row, from several threads, until the process is terminated."""
    token = os.environ.get("SIDECAR_TOKEN")
    server = Sidecar(
        f"{'grpc+tls' if args.tls else 'grpc'}://{args.listen}", name, returns, function,
        tls_certificates=[tuple(path.read_bytes() for path in args.tls)] if args.tls else None,
        middleware={"token": RequireToken(token)} if token else None)
    print(f"listening on port {server.port}", flush=True)
    server.serve()
