# What the topics of a table must contain if it is renamed or dropped, or loses partitions. It follows model.py in one script.


class Table(Stream):
    """One of several tables of a stream. Each name that it has had is a topic."""

    def __init__(self, setup):
        super().__init__(setup)
        self.names = []
        self.made_under = {}  # by id, the index in names
        self.dropped = False
        self.kept = set()  # keys of expired partitions, which replicas keep
        self.ends = {}  # by name, the id of the last change in that topic of raw

    def note(self, entry):
        super().note(entry)
        if entry["event"] == "named":
            self.names.append(entry["name"])
        elif entry["event"] == "sent":
            self.made_under[entry["record"]["id"]] = len(self.names) - 1
        elif entry["event"] == "dropped":
            self.dropped = True
        elif entry["event"] == "kept":
            self.kept.add(entry["key"])

    def moved(self):
        return self.dropped or len(self.names) > 1

    def compare_topics(self, sink, topics, time):
        """Returns findings as (kind, text). topics has the sink's rows for each of the names. Raw is compared first."""
        if not sink["latest"]:
            return list(self.compare_history(sink, topics, time))
        return [(kind, f"in {name}, {text}") for name, rows in zip(self.names, topics)
                for kind, text in self.as_of(name).compare(sink, rows, time, set())[0]]

    def compare_history(self, sink, topics, time):
        """One after the other, the topics must have all changes. A change can still be under the name before its own."""
        topics = [sorted(rows, key=lambda row: row.place) for rows in topics]
        log = [row._replace(place=(index, row.place[1])) for index, rows in enumerate(topics) for row in rows]
        findings, changes = self.compare_changes(log, self.due(time))
        yield from findings
        for row, r in changes:
            index = row.place[0]
            if self.made_under[r.id] not in (index, index + 1):
                yield "wrong topic", f"{r} of {self.names[self.made_under[r.id]]} is in {self.names[index]}"
            if sink["kind"] == "raw":
                self.ends[self.names[index]] = r.id
        if self.kept and any(row.values["op"] not in CHANGES for row in log):  # it was empty at its first copy
            yield "needless copy", f"{self.names[0]} was copied again, although it keeps expired rows"
        if sink["kind"] == "raw":
            for name, rows in zip(self.names, topics):
                table = self.as_of(name)
                yield from table.compare_replay(rows, table.due(time))

    def as_of(self, name):
        """Returns the model of the table when its topic of that name ended."""
        if name == self.names[-1]:
            return self
        frozen = Stream(self.setup)
        index = self.names.index(name)
        frozen.records = {id: r for id, r in self.records.items() if self.made_under[id] <= index or id <= self.ends.get(name, 0)}
        return frozen

    def compare_source(self, source, rows):
        expired = {r.key: r.columns for r in self.records.values() if r.key in self.kept}
        return super().compare_source([*source, *expired.values()], rows)

