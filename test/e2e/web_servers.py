"""A REST API on http.server and a feed on websockets, both with TLS and occasional faults.

Both serve the records [0, n), where n is in the file "count". The file "ports" appears once they listen.
"""
import asyncio, base64, datetime, gzip, http.server, itertools, json, os, pathlib, ssl, sys, threading, urllib.parse

folder, certificate, packages = pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3]
sys.path.append(packages)
from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed

PAGE, TIES = 230, 70
START = datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone.utc)
LOGINS = {"Bearer s3cret-token", "Bearer s3cret-issued", "Basic " + base64.b64encode(b"twgd:s3cret-password").decode()}
requests = itertools.count(1)


def count():
    return int((folder / "count").read_text())


def record(i):
    return {"id": i, "name": f"row-{i}", "at": (START + datetime.timedelta(seconds=i // TIES)).isoformat()}


class API(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def reply(self, status, value=None, headers={}, truncate=False):
        body = gzip.compress(json.dumps(value).encode(), 1)
        self.send_response(status)
        for header in {"Content-Type": "application/json", "Content-Encoding": "gzip", "Content-Length": len(body), **headers}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body[: len(body) // 2] if truncate else body)
        self.close_connection = truncate

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        known = self.headers["Authorization"] in LOGINS
        self.reply(200 if known else 401, {"access_token": "s3cret-issued", "expires_in": 4} if known else {})

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        if self.headers["Authorization"] not in LOGINS or query.get("key") != "s3cret-key":
            return self.reply(401)
        fault = 0 if (folder / "steady").exists() else next(requests) % 97
        if fault == 3:
            return self.reply(429, headers={"Retry-After": 1})
        since = int((datetime.datetime.fromisoformat(query["since"]) - START).total_seconds()) * TIES if "since" in query else 0
        first = max(since, 0) + int(query.get("offset") or query.get("cursor", "t0")[1:])
        total = count()
        end = max(first, min(first + PAGE, total))
        page, headers = {"data": [record(i) for i in range(first, end)]}, {}
        if end < total:
            query["offset"] = end - max(since, 0)
            page["next"] = f"t{query['offset']}"
            headers["Link"] = f'<https://{self.headers["Host"]}/orders?{urllib.parse.urlencode(query)}>; rel="next"'
        self.reply(200, page, headers, truncate=fault == 6)


async def feed(ws):
    """Resumes at the message after, inclusively. A live subscription starts with the next new record."""
    try:
        request = json.loads(await ws.recv())
        i = count() if request.get("live") else request.get("after", 0)
        with open(folder / "subscriptions", "a") as log:
            print(i, file=log)
        drop = None if request.get("live") else i + 5000
        while i != drop and ws.close_code is None:
            total = count()
            while i < total and i != drop:
                text = json.dumps(record(i))
                await ws.send([text[:9], text[9:]] if i % 100 == 0 else text)
                i += 1
            await asyncio.sleep(0.05)
        ws.transport.abort()
    except ConnectionClosed:
        pass


def authorize(ws, request):
    return None if request.headers.get("Authorization") in LOGINS else ws.respond(401, "")


def tls():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    return context


async def main():
    api = http.server.ThreadingHTTPServer(("127.0.0.1", 0), API)
    api.socket = tls().wrap_socket(api.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=api.serve_forever, daemon=True).start()
    async with serve(feed, "127.0.0.1", 0, ssl=tls(), process_request=authorize, ping_interval=1, ping_timeout=120, open_timeout=120) as server:
        (folder / "ports.new").write_text(f"{api.server_port} {server.sockets[0].getsockname()[1]}")
        os.rename(folder / "ports.new", folder / "ports")
        await server.serve_forever()


asyncio.run(main())
