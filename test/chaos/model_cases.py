# Sinks with known mistakes, for model_test.go. It follows model.py, tables.py and restored.py in one script.
results = []


def value(id):
    return '{"id":%d,"amount":1.10,"at":"2026-01-01T00:00:00Z","items":[{"sku":"a","qty":1},{"sku":"b","qty":2}]}' % id


def sent(id, key, offset=None, tombstone=False, nodes="", op=None):
    """Returns the journal entries of a record that Kafka, or else the last of the nodes, has acknowledged."""
    place = {} if offset is None else {"place": [0, offset]}
    return [{"event": "sent", "record": {"id": id, "key": key, "op": op, "value": None if tombstone else value(id)}},
            *({"event": "posted", "ids": [id], "node": node} for node in nodes), {"event": "acknowledged", "ids": [id], "at": id, **place}]


def row(id, key, offset, **changes):
    return Row((0, offset), None, key.encode(), dict(decode(value(id)), **changes))


def report(name, want, findings):
    results.append({"name": name, "want": want, "got": ", ".join(sorted({kind for kind, _ in findings}))})


def case(name, want, entries, rows, due=100, latest=False, unnested=False, ordered=False, events=False, source=None):
    stream = Stream({"latest": latest, "table": events or source is not None})
    for entry in entries:
        stream.note(entry)
    sink = {"name": "db", "kind": "raw" if events else "postgres", "unnested": unnested, "forwards": ordered, "ordered": ordered}
    findings = stream.compare(sink, rows, due, stream.forgotten)[0] if source is None else stream.compare_source(source, rows)
    report(name, want, findings)


two, ann, bob = sent(1, "ann", 0) + sent(2, "bob", 1), row(1, "ann", 0), row(2, "bob", 1)
case("all rows", "", two, [ann, bob])
case("a missing row", "lost", two, [ann])
case("a missing row that is not due", "", two, [ann], due=2)
case("a row twice", "doubled", two, [ann, bob, bob])
case("a row at two offsets", "changed, doubled", two, [ann, bob, row(2, "bob", 5)])
case("another amount", "changed", two, [ann, row(2, "bob", 1, amount=decimal.Decimal("1.11"))])
case("a float for a decimal", "changed", two, [ann, row(2, "bob", 1, amount=1.1)])
case("another key", "changed", two, [ann, row(2, "eve", 1)])
case("a row without a record", "invented", two, [ann, bob, row(9, "eve", 9)])
case("an ordered sink", "", two, [ann, bob], ordered=True)
case("an ordered sink with a repeat", "doubled", two, [ann, bob, bob], ordered=True)
case("an ordered sink with swapped rows", "out of order", two, [bob, ann], ordered=True)

forget, forgotten = ({"event": event, "key": "ann"} for event in ("forget", "forgotten"))
case("a row during its erasure", "", two + [forget], [ann, bob])
case("a row after its erasure", "erased row", two + [forget, forgotten], [ann, bob])
case("an erasure of too much", "lost", two + [forget, forgotten], [])

repeated = sent(1, "ann", 0) + sent(1, "ann", 1)
case("a dropped repeat", "", repeated, [ann])
case("a repeat that passed", "", repeated, [ann, row(1, "ann", 1)])
case("both copies dropped", "lost", repeated, [])
case("a retry on another node", "", sent(1, "ann", nodes="ab"), [ann, row(1, "ann", 1)])
case("a retry on the same node", "doubled", sent(1, "ann", nodes="aa"), [ann, row(1, "ann", 1)])

items = [Row((0, 0), i, b"ann", {"id": 1, "sku": sku, "total": decimal.Decimal(total)}) for i, (sku, total) in enumerate([("a", "1.1"), ("b", "2.2")])]
case("all items", "", sent(1, "ann", 0), items, unnested=True)
case("a missing item", "changed", sent(1, "ann", 0), items[:1], unnested=True)

updated = sent(1, "ann", 0) + sent(2, "ann", 1)
deleted = updated + sent(3, "ann", 2, tombstone=True)
case("the latest row", "", updated, [row(2, "ann", 1)], latest=True)
case("a stale row", "lost", updated, [ann], latest=True)
case("a key without a row", "lost", updated, [], latest=True)
case("a deleted key", "", deleted, [], latest=True)
case("a deleted key with a row", "lost", deleted, [row(2, "ann", 1)], latest=True)
case("no row after a delete and an insert", "lost", deleted + sent(4, "ann", 3), [], latest=True)

copy = [{"event": "copy"}]
case("no row during a copy", "lost", updated + copy, [], latest=True)
case("a stale row during a copy", "lost", updated + copy, [ann], latest=True)
case("an erased row that was copied again", "", two + [forget, forgotten] + copy, [ann, bob], latest=True)

first, second = row(1, "ann", 0, person="ann"), row(2, "bob", 1, person="bob")
table = [first.values, second.values]
case("a replica", "", [], [first, second], source=table)
case("a replica without a row", "differs from the source", [], [first], source=table)
case("a replica with another row", "differs from the source", [], [first, second], source=table[:1])
case("a replica with another value", "differs from the source", [], [first, row(2, "bob", 1, person="bob", items=None)], source=table)
case("a replica without an erased row", "", [forget], [second], source=table)


def log(*events):
    """Returns the rows of raw for events such as ("u", "ann", 2, {"amount": None})."""
    def event(op, key, id=None, changes={}):
        if op == "e":
            return None, {"op": op, "keep_from": id}
        unchanged = [name for name, value in changes.items() if value is None]
        return key and key.encode(), {"op": op, "after": id and dict(decode(value(id)), **changes), "unchanged": unchanged}
    return [Row((0, offset), None, *event(*e)) for offset, e in enumerate(events)]


def changes(first, *operations):
    """Returns the journal entries of changes such as "u bob", whose ids start at first."""
    entries = []
    for id, operation in enumerate(operations, first):
        op, _, key = operation.partition(" ")
        entries += sent(id, key, tombstone=op not in ("c", "u"), op=op)
    return entries


history = changes(1, "c ann", "c bob", "u bob", "u bob", "d ann") + [{"event": "gap", "ids": [1]}]
truncate = "t", None
copied, create, update, last, delete = ("r", "ann", 1), ("c", "bob", 2), ("u", "bob", 3), ("u", "bob", 4), ("d", "ann")
case("all events", "", history, log(copied, create, update, last, delete), events=True)
case("a first copy that follows a change", "", history, log(create, copied, update, last, delete), events=True)
case("a copy that is repeated", "", history + copy, log(copied, create, copied, update, ("r", "bob", 3), ("e", None, 2), last, delete), events=True)
case("a copy that empties the replicas", "doubled", history + copy, log(copied, create, truncate, copied, ("r", "bob", 2), update, last, delete), events=True)
case("an update that is missing beside a copied row", "lost", history, log(create, copied, last, delete), events=True)
case("changes that are missing before the first copy", "lost", history, log(last, copied, ("r", "bob", 4), delete), events=True)
case("changes before the slot", "", history + [{"event": "gap", "ids": [2, 3]}], log(last, copied, delete), events=True)
case("a row from before the slot that is not copied", "lost", history + [{"event": "gap", "ids": [2, 3, 4]}], log(copied, delete), events=True)
case("an update that a requested copy has replaced", "lost", history + copy, log(copied, create, last, copied, ("e", None, 2), delete), events=True)
case("a delete that a requested copy has replaced", "lost", history + copy, log(copied, create, update, last, ("r", "bob", 4), ("e", None, 4)), events=True)
case("an update that is missing before a copy began", "lost", history, log(copied, create, last, ("r", "bob", 4), copied, ("e", None, 3), delete), events=True)
case("an unchanged value", "", history, log(copied, create, update, ("u", "bob", 4, {"items": None}), delete), events=True)
case("a missing update", "lost", history, log(copied, create, last, delete), events=True)
case("a missing delete", "lost", history, log(copied, create, update, last), events=True)
case("an update twice", "doubled", history, log(copied, create, update, update, last, delete), events=True)
case("a delete twice", "doubled", history, log(copied, create, update, last, delete, delete), events=True)
case("a delete whose insert a copy has replaced", "lost", history + changes(6, "c ann", "d ann"),
     log(copied, create, update, last, delete, ("r", "bob", 4), delete, ("e", None, 5)), events=True)
case("swapped events", "out of order", history, log(copied, update, create, last, delete), events=True)
case("an event with another value", "changed", history, log(copied, create, ("u", "bob", 3, {"items": []}), last, delete), events=True)
case("an event after its erasure", "erased row", history + [forget, forgotten], log(copied, create, update, last), events=True)
case("an insert for an update", "changed", history, log(copied, create, ("c", "bob", 3), last, delete), events=True)

complete = copied, create, update, last, delete
case("a missing delete before an insert", "lost", history + changes(6, "c ann"), log(*complete[:-1], ("c", "ann", 6)), events=True)
case("swapped deletes", "out of order", history + changes(6, "d bob"), log(*complete[:-1], ("d", "bob"), delete), events=True)
case("an early delete", "doubled, lost", history, log(copied, create, delete, update, last), events=True)
truncated = history + changes(6, "truncated bob", "t", "c bob")
case("a truncate", "", truncated, log(*complete, truncate, ("c", "bob", 8)), events=True)
case("a missing truncate", "lost", truncated, log(*complete, ("c", "bob", 8)), events=True)
case("a truncate twice", "doubled", truncated, log(*complete, truncate, truncate, ("c", "bob", 8)), events=True)

RAW = {"name": "raw", "kind": "raw", "latest": False}
REPLICA = {"name": "db", "kind": "postgres", "latest": True, "unnested": False, "forwards": False}


def table_of(entries):
    model = Table({"latest": True, "table": True})
    for entry in [{"event": "named", "name": "old"}, *entries]:
        model.note(entry)
    return model


def table_case(name, want, entries, logs, replicas=()):
    """logs and replicas have the events and the rows under each of the table's names."""
    model = table_of(entries)
    findings = model.compare_topics(RAW, [log(*events) for events in logs], math.inf)
    report(name, want, findings + model.compare_topics(REPLICA, replicas, math.inf))


inserted, insert = changes(1, "c ann", "c bob"), ("c", "ann", 1)
renamed = inserted + [{"event": "named", "name": "new"}] + changes(3, "u bob", "u bob")
bob3, bob4 = row(3, "bob", 2), row(4, "bob", 3)
table_case("a rename", "", renamed, [[insert, create], [update, copied, last]], [[ann, bob], [ann, bob4]])
table_case("a later change under the old name", "", renamed, [[insert, create, update], [copied, last]], [[ann, bob3], [ann, bob4]])
table_case("an unread change that a rename has discarded", "lost", renamed, [[insert], [update, copied, last]])
table_case("a change under neither name", "lost", renamed, [[insert, create], [copied, ("r", "bob", 3), last]])
table_case("a change under both names", "doubled", renamed, [[insert, create, update], [update, copied, last]])
table_case("an earlier change under the new name", "lost, wrong topic", renamed, [[insert], [create, update, copied, last]])
table_case("a new name without a copy", "lost", renamed, [[insert, create], [update, last]])
table_case("an emptied replica of the old name", "lost", renamed, [[insert, create], [update, copied, last]], [[], [ann, bob4]])
table_case("a replica of the old name that goes on", "invented, lost", renamed, [[insert, create], [update, copied, last]], [[ann, bob4], [ann, bob4]])

dropped = inserted + [{"event": "dropped"}]
table_case("a drop", "", dropped, [[insert, create]], [[ann, bob]])
table_case("an unread change that a drop has discarded", "lost", dropped, [[insert]])

expired, kept = inserted + changes(3, "expired bob"), inserted + [{"event": "kept", "key": "bob"}]
table_case("an expired row", "", expired, [[insert, create, copied, ("e", None, 2)]], [[ann]])
table_case("an expired row that stays", "lost", expired, [[insert, create]], [[ann, bob]])
table_case("an unread change of an expired row", "lost", expired, [[insert, copied, ("e", None, 1)]], [[ann]])
table_case("a kept row", "", kept, [[insert, create]], [[ann, bob]])
table_case("a kept row that a replica lacks", "lost", kept, [[insert, create]], [[ann]])
table_case("a copy despite keep_expired", "needless copy", kept, [[insert, create, copied]])

watched = table_of(inserted + copy)
report("a replica of which nothing is due", "", watched.compare_topics(REPLICA, [[ann]], 0))
report("a replica that loses a row during a copy", "lost", watched.compare_topics(REPLICA, [[bob]], 0))


def restored(name, want, entries, before, rows, latest=False, ordered=False, source=None):
    """The sink has the rows before at one check, and rows at the next."""
    stream = Stream({})
    for entry in entries:
        stream.note(entry)
    sink = RestoredSink(stream, {"latest": latest, "ordered": ordered, "unnested": False, "table": source is not None})
    sink.compare(before, source)
    report("after a restore, " + name, want, sink.compare(rows, source))


posted = sent(1, "ann", nodes="a") + sent(2, "ann", nodes="a") + sent(3, "bob", nodes="a") + [{"event": "gap", "ids": [2]}]
old, new = row(2, "ann", 1), row(3, "bob", 2)
restored("all rows", "", posted, [ann, old], [ann, old, new])
restored("a gap that the sink never had", "", posted, [ann], [ann, new])
restored("a skipped record", "missing", posted, [ann, old], [ann, old])
restored("a removed row", "lost", posted, [ann, old], [ann, new])
restored("a record at two offsets", "doubled", posted, [], [ann, new, row(3, "bob", 9)])
restored("another value", "changed", posted, [], [ann, row(3, "bob", 2, items=[])])
restored("a row without a record", "invented", posted, [], [ann, new, row(9, "eve", 9)])
restored("swapped messages", "out of order", posted, [], [new, ann], ordered=True)
restored("the latest rows", "", posted, [old], [old, new], latest=True)
restored("a key that went back", "lost", posted, [old], [ann, new], latest=True)
restored("a key twice", "doubled", posted, [old], [ann, old, new], latest=True)
restored("a skipped key", "missing", posted, [old], [old], latest=True)
restored("a stale replica", "differs from the source", [], [], [first], latest=True, source=table)


def history_case(name, want, *later):
    """The sink has the first two records. Record 3 is in the gap, and later follows it."""
    rows = [r._replace(values=dict(r.values, time=int(i >= 2))) for i, r in enumerate(log(copied, create, *later))]
    restored(name, want, history + [{"event": "gap", "ids": [1, 2, 3]}], rows[:2], rows, source=[{"person": "bob", "id": 4}])


snapshot = ("t", None), copied, ("r", "bob", 3)
history_case("a history", "", *snapshot, last, delete)
history_case("a snapshot twice", "doubled", *snapshot, *snapshot, last, delete)
history_case("an incomplete snapshot", "missing", *snapshot[:2], last, delete)
history_case("a skipped truncate", "missing", *snapshot[1:], last, delete)
history_case("a change that was read again", "doubled", create, *snapshot, last, delete)
history_case("a skipped update", "differs from the source, missing", *snapshot, delete)
history_case("a skipped delete", "differs from the source, missing", *snapshot, last)
history_case("a delete that the snapshot has replaced", "missing", truncate, ("r", "bob", 3), last)
history_case("a delete twice", "doubled, missing", *snapshot, last, delete, delete)

print(json.dumps(results))
