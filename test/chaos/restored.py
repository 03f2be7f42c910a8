# What a sink must contain when raw can go backwards. It follows model.py in one script.
# Rows are identified by their values, since a restore can give a record another offset.

# A sink that is still catching up may have these findings, but no others.
PENDING = {"missing", "differs from the source"}


class RestoredSink:
    """Must have each acknowledged record outside the stream's gap once, and keep whatever an earlier check has seen."""

    def __init__(self, stream, sink):
        self.stream, self.sink, self.had = stream, sink, set()

    def compare(self, rows, source):
        """Returns findings as (kind, text). source has the rows of the source table, if there is one."""
        if self.sink["table"] and self.sink["latest"]:
            return [*self.once("key", [row.key for row in rows]), *self.stream.compare_source(source, rows)]
        return list(self.compare_history(rows, source) if self.sink["table"] else self.compare_records(rows))

    def due(self):
        return [r for r in self.stream.due(math.inf) if r.value and r.id not in self.stream.gap]

    def once(self, noun, items):
        return [("doubled", f"{noun} {item} has {n} rows") for item, n in collections.Counter(items).items() if n > 1]

    def kept(self, noun, items):
        self.had.update(items)
        return [("lost", f"the sink no longer has {noun} {item}") for item in self.had.difference(items)]

    def compare_records(self, rows):
        records = []
        for row in rows:
            r = self.stream.identify(row)
            if r is None:
                yield "invented", f"no record was sent for {row}"
                continue
            records.append(r)
            if row.values != r.rows(self.sink)[None] or row.key != r.key.encode():
                yield "changed", f"{r} has {row}"
        if self.sink["latest"]:
            yield from self.compare_latest(records)
        else:
            yield from self.kept("record", [r.id for r in records])
            yield from self.compare_delivery(records)

    def compare_delivery(self, records):
        ids = [r.id for r in records]
        yield from self.once("record", ids)
        yield from (("missing", str(r)) for r in self.due() if r.id not in ids)
        last = {}
        for r in records if self.sink["ordered"] else []:
            if r.id < last.get(self.sequence(r), 0):
                yield "out of order", f"{r} follows record {last[self.sequence(r)]}"
            last[self.sequence(r)] = r.id

    def sequence(self, r):
        """Returns the Kafka partition, HTTP node or file within which ids ascend."""
        if r.places:
            return r.places[0][0]
        return r.posts[0] if r.posts else r.batch

    def compare_latest(self, records):
        shown = {r.key: r.id for r in records}
        self.had.update(shown.items())
        yield from self.once("key", [r.key for r in records])
        yield from (("lost", f"{key} went back from record {id} to {shown.get(key)}") for key, id in self.had if shown.get(key, 0) < id)
        yield from (("missing", str(r)) for r in self.due() if shown.get(r.key, 0) < r.id)

    def compare_history(self, rows, source):
        """The rows' values are change events. Those of one snapshot have the same time."""
        if not self.sink["ordered"]:
            rows = sorted(rows, key=lambda row: (row.values["time"], row.place))
        findings, _ = self.stream.compare_changes(rows, self.stream.due(math.inf), copies_truncate=True)
        for kind, text in findings:
            yield "missing" if kind == "lost" else kind, text
        events = []
        for row in rows:
            event = row.values
            events.append((event["op"], text_key(row), event["after"]["id"] if event["op"] in "rcu" else None, str(event["time"])))
        yield from self.kept("event", events)
        yield from self.once("event", [event for event in events if event[0] in "rt"])
        yield from self.replay(events, source)

    def replay(self, events, source):
        """The events since the last truncate must fit together, and give the source table."""
        table, findings = {}, []
        for op, key, id, time in events:
            if op == "t":
                table, findings = {}, []
                continue
            if (table.pop(key, None) is None) != (op in "rc"):
                findings.append(("missing", f"an event of {key} before the {op!r} at {time}"))
            if id:
                table[key] = id
        want = {row["person"]: row["id"] for row in source}
        return findings + [("differs from the source", f"the history of {key} ends with record {table.get(key)} instead of {want.get(key)}")
                           for key in sorted({*want, *table}) if table.get(key) != want.get(key)]
