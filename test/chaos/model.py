# What a sink must contain, computed from the producers' journal alone.
import collections, dataclasses, datetime, decimal, json, math

# place is (partition, offset), or whatever else identifies a stored record. index is None unless the sink is unnested.
Row = collections.namedtuple("Row", "place index key values")
# The operations of a table's changes. The other events, "r" and "e", belong to copies.
CHANGES = ("c", "u", "d", "t")


def text_key(row):
    """A truncate has the empty key, as in the journal."""
    return (row.key or b"").decode()


def decode(value):
    """Returns the columns of a record's JSON value."""
    fields = json.loads(value, parse_float=decimal.Decimal)
    return dict(fields, at=datetime.datetime.fromisoformat(fields["at"].replace("Z", "+00:00")))


@dataclasses.dataclass
class Record:
    id: int
    key: str
    value: str  # None for a tombstone
    op: str = None  # in a table: the operation of its change event, or "truncated" or "expired" for a tombstone without one
    sends: int = 0
    acknowledged: float = None  # first time
    places: list = dataclasses.field(default_factory=list)  # if the source has offsets
    posts: list = dataclasses.field(default_factory=list)  # the node of each HTTP attempt
    batch: int = None  # first id of its file, request or transaction

    def __post_init__(self):
        self.columns = self.value and decode(self.value)

    def __str__(self):
        when = self.acknowledged and datetime.datetime.fromtimestamp(self.acknowledged).time()
        return f"record {self.id} of {self.key} ({self.places or self.posts or self.op or 'in a file'}, acknowledged at {when})"

    def most_copies(self):
        """A node recognizes the retries that it gets, but not those of other nodes."""
        return len(set(self.posts)) or self.sends

    def rows(self, sink):
        """Returns the values of the record's rows by index."""
        if sink.get("verbatim"):
            return {None: self.value}
        if self.value is None:
            return {}
        if not sink["unnested"]:
            return {None: self.columns}
        return {i: {"id": self.id, "sku": item["sku"], "total": self.columns["amount"] * item["qty"]} for i, item in enumerate(self.columns["items"])}


def journaled(values):
    """Removes the columns that migrations have added."""
    return {name: v for name, v in values.items() if not name.startswith("migrated_")} if isinstance(values, dict) else values


class Stream:
    def __init__(self, setup):
        self.setup, self.records, self.at_place = setup, {}, {}
        self.forget, self.forgotten = set(), set()  # keys whose erasure was requested, and has ended
        self.shown = collections.defaultdict(set)  # by replica of a table, the ids that earlier checks have found
        self.gap = set()  # ids that precede the slot, or that neither raw nor the source can deliver after a restore

    def note(self, entry):
        event = entry["event"]
        if event == "sent":
            r = entry["record"]
            self.records.setdefault(r["id"], Record(r["id"], r["key"], r["value"], r.get("op"))).sends += 1
        elif event in ("forget", "forgotten"):
            getattr(self, event).add(entry["key"])
        elif event == "copy":
            self.forgotten.clear()  # the source still has them
        elif event == "gap":
            self.gap.update(entry.get("ids", []))
            return
        for r in (self.records[i] for i in entry.get("ids", [])):
            if event == "posted":
                r.posts.append(entry["node"])
                continue
            r.acknowledged = r.acknowledged or entry["at"]
            r.batch = entry["ids"][0]
            if "place" in entry:
                r.places.append(tuple(entry["place"]))
                self.at_place[r.places[-1]] = r

    def due(self, time):
        """The removal of an expired row is not in the slot, and so is due only at the end, when time is infinite."""
        return [r for r in self.records.values() if r.acknowledged and r.acknowledged < time and (r.op != "expired" or time == math.inf)]

    def identify(self, row):
        """Returns the record that a row claims to come from."""
        if row.place in self.at_place:
            return self.at_place[row.place]
        try:
            return self.records.get((row.values if isinstance(row.values, dict) else json.loads(row.values))["id"])
        except (TypeError, ValueError, KeyError):
            return None

    def compare(self, sink, rows, time, forgotten):
        """Returns findings as (kind, text), and the places of each record's copies.

        The records that were acknowledged before time are due. forgotten are the keys whose erasure had ended before the rows were read.
        """
        due, forgotten = [r for r in self.due(time) if r.key not in self.forget], forgotten & self.forgotten
        if self.setup["table"] and sink["kind"] == "raw":
            return list(self.compare_events(rows, due, forgotten)), collections.defaultdict(set)
        findings, groups, copies = [], collections.defaultdict(list), collections.defaultdict(set)
        for row in rows:
            groups[row.place].append(row._replace(values=journaled(row.values)))
        for place, group in groups.items():
            r = self.identify(group[0])
            if r is None:
                if group[0].values is not None or not self.in_flight():
                    findings.append(("invented", f"no record was sent for {group[0]}"))
                continue
            copies[r.id].add(place)
            findings += self.compare_copy(sink, r, place, group)
            if r.key in forgotten and not sink["forwards"]:
                findings.append(("erased row", f"{r} is at {place} after its erasure has ended"))
        for id, places in copies.items():
            if len(places) > self.records[id].most_copies():
                findings.append(("doubled", f"{self.records[id]} is at {sorted(places)}"))
        if sink.get("ordered"):
            findings += self.compare_order(rows)
        if self.setup["latest"] and sink["kind"] != "raw":
            if self.setup["table"]:  # a replica never goes back, not even during a copy
                shown = self.shown[sink["name"]]
                due += [self.records[id] for id in shown if self.records[id].key not in self.forget]
                shown.update(copies)
            findings += self.compare_latest(sorted(due, key=lambda r: r.id), copies)
        else:
            findings += [("lost", f"{r} is missing") for r in due if r.rows(sink) and not self.has(sink, r, copies[r.id])]
        return findings, copies

    def in_flight(self):
        """Reports whether a tombstone may be stored whose offset the journal does not have yet."""
        return any(r.value is None and not r.places for r in self.records.values())

    def has(self, sink, r, places):
        if sink["kind"] == "raw" and r.places:  # raw keeps duplicates
            return places >= set(r.places)
        return bool(places)

    def compare_copy(self, sink, r, place, group):
        want, got = r.rows(sink), {row.index: row.values for row in group}
        if len(group) > len(got) and (sink.get("ordered") or not sink["forwards"]):
            yield "doubled", f"{r} has {len(group)} rows at {place} instead of {len(want)}"
        if got != want or any(row.values != want[row.index] for row in group):
            yield "changed", f"{r} has {[row.values for row in group]} at {place} instead of {list(want.values())}"
        if any(row.key != r.key.encode() for row in group):
            yield "changed", f"{r} has the key {group[0].key} at {place}"
        if len(r.places) == r.sends and place not in r.places and not sink["forwards"]:
            yield "changed", f"{r} is at {place}"

    def compare_order(self, rows):
        """The offsets of a source partition must ascend. The offset of a record that was sent again is ambiguous."""
        last = {}
        for r in map(self.identify, rows):
            if r and r.sends == 1 and r.places:
                partition, offset = r.places[0]
                if offset < last.get(partition, -1):
                    yield "out of order", f"{r} follows offset {last[partition]}"
                last[partition] = offset

    def compare_latest(self, due, copies):
        """Each key must show its last due record or a later one. Ids grow with a key's offsets."""
        last, shown = {r.key: r for r in due}, collections.defaultdict(list)
        deleted = {r.key: r.id for r in self.records.values() if r.value is None}
        for id in copies:
            shown[self.records[id].key].append(id)
        for key, ids in shown.items():
            if len(ids) > 1:
                yield "doubled", f"{key} has the rows of the records {ids}"
        for key, r in last.items():
            if key in shown and max(shown[key]) < r.id:
                yield "lost", f"{r} is missing: the row is that of record {max(shown[key])}"
            elif key not in shown and deleted.get(key, 0) < r.id:
                yield "lost", f"{r} is missing: the key has no row"

    def compare_source(self, source, rows):
        """A replica must have the rows of the source table, except for erased keys."""
        want, got = ({v["person"]: v for v in values if v["person"] not in self.forget} for values in (source, (row.values for row in rows)))
        return [("differs from the source", f"{key} has {got.get(key)} instead of {want.get(key)}") for key in sorted({*want, *got}) if got.get(key) != want.get(key)]

    def compare_events(self, rows, due, forgotten):
        """The rows' values are the change events of one table in raw."""
        rows = sorted(rows, key=lambda row: row.place)
        for row in rows:
            if text_key(row) in forgotten:
                yield "erased row", f"{text_key(row)} is at {row.place} after its erasure has ended"
        yield from self.compare_changes(rows, due)[0]
        yield from self.compare_replay(rows, due)

    def compare_replay(self, rows, due):
        """Together, changes and copies must give the last record of each key."""
        table = {}
        for row in rows:
            event = row.values
            if event["op"] == "t":
                table.clear()
            elif event["op"] == "e":
                table = {key: last for key, last in table.items() if last.place[1] >= event["keep_from"]}
            elif event["op"] == "d":
                table.pop(row.key, None)
            elif event["after"]["id"] in self.records:
                table[row.key] = row
        return self.compare_latest(due, [row.values["after"]["id"] for row in table.values()])

    def compare_changes(self, rows, due, copies_truncate=False):
        """A history must have each due change once and in order. Only the journal's gap excuses one; no copy does.

        Returns findings, and the changes as pairs of a row and its record. With copies_truncate, further truncates are allowed.
        """
        findings, known = [], []
        for row in rows:
            event = row.values
            if event["op"] in ("r", "c", "u"):
                r = self.records.get(event["after"]["id"])
                if r is None or r.value is None:
                    findings.append(("invented", f"no record was sent for {row}"))
                    continue
                want = {name: None if name in event["unchanged"] else value for name, value in r.columns.items()}
                if text_key(row) != r.key or journaled(event["after"]) != want or event["op"] not in ("r", r.op):
                    findings.append(("changed", f"{r} has {row}"))
            if event["op"] in CHANGES:
                known.append(row)
        changes, found, previous = [], set(), 0
        for row, id in zip(known, self.change_ids(known)):
            if id is None:
                if row.values["op"] == "d" or not copies_truncate:
                    findings.append(("doubled", f"the source has no further {row.values['op']!r} of {text_key(row)!r} after record {previous}, but {row.place} has"))
                continue
            if copies_truncate and row.values["op"] == "t" and id in self.gap:
                continue  # it may be that of the copy which ends the gap
            if id in found or id < previous:
                findings.append(("doubled" if id in found else "out of order", f"{self.records[id]} follows record {previous}"))
            changes.append((row, self.records[id]))
            found.add(id)
            previous = id
        findings += [("lost", f"{r} is missing") for r in due if r.op in CHANGES and r.id not in found and r.id not in self.gap]
        return findings, changes

    def change_ids(self, rows):
        """Returns the id of each change, or None if the journal has no such change at that position.

        Deletes and truncates carry no id, so they are matched with the records between the surrounding inserts and updates.
        """
        ids = [row.values["after"]["id"] if row.values["op"] in ("c", "u") else None for row in rows]
        anchors = [(-1, 0), *((i, id) for i, id in enumerate(ids) if id), (len(ids), max(self.records, default=0) + 1)]
        for (start, low), (end, high) in zip(anchors, anchors[1:]):
            positions = collections.defaultdict(list)
            for i in range(start + 1, end):
                positions[rows[i].values["op"], text_key(rows[i])].append(i)
            for change, at in positions.items():
                candidates = [id for id in range(low + 1, high) if (self.records[id].op, self.records[id].key) == change]
                candidates.sort(key=lambda id: id in self.gap)  # the excused ones are used last
                for i, id in zip(reversed(at), sorted(candidates[:len(at)], reverse=True)):
                    ids[i] = id
        return ids

    def erasable(self, keys, rows, copies):
        """Returns the keys whose records are all in raw, as a sink's rows prove. Later arrivals would not be erased."""
        ends = collections.defaultdict(int)
        for partition, offset in (row.place for row in rows):
            ends[partition] = max(ends[partition], offset + 1)

        def stored(r):
            if self.setup["table"]:  # ids grow in the order of the commits
                return any(places and id >= r.id for id, places in copies.items())
            if r.places:
                return len(r.places) == r.sends and all(offset < ends[partition] for partition, offset in r.places)
            return bool(copies.get(r.id)) and len(r.posts) <= 1

        used = {r.key for r in self.records.values()}
        pending = {r.key for r in self.records.values() if not stored(r)}
        return [key for key in keys if key in used and key not in pending and key not in self.forget]

