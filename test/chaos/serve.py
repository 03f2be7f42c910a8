# Answers the checks that checker_test.go sends. It follows model.py, tables.py, restored.py and readers.py in one script.
import collections, json, sys, traceback

streams = {s["name"]: Stream(s) for s in setup["streams"]}
journal, unfinished = open(setup["journal"], "rb"), b""
verified = collections.Counter()  # number of due records at a sink's last check
raw_copies = {}
restored_sinks = {}
tables = collections.defaultdict(dict)  # of the streams that have several, by their first names


def follow_journal():
    global unfinished
    *lines, unfinished = (unfinished + journal.read()).split(b"\n")
    for entry in map(json.loads, lines):
        model = streams[entry["stream"]]
        if "table" in entry:
            model = tables[entry["stream"]].setdefault(entry["table"], Table(model.setup))
        model.note(entry)


def read(stream, sink):
    """Starts over if a file disappears, since twgd compacts and expires files meanwhile."""
    for attempts_left in reversed(range(10 if sink["final"] else 2)):
        try:
            rows = READERS[sink["kind"]](stream, sink)
            return with_text_keys(rows) if sink["table"] else rows
        except OSError:
            if not attempts_left:
                raise


def summarize(findings, claim):
    by_kind = collections.defaultdict(list)
    for kind, text in findings:
        by_kind[kind].append(text)
    for kind, texts in by_kind.items():
        text = "; ".join(texts[:3]) + (f"; and {len(texts) - 3} more" if len(texts) > 3 else "")
        yield {"kind": "false claim", "text": f"{claim}, but {text}"} if kind == "lost" and claim else {"kind": kind, "text": text}


def answer_restored(name, sink, rows):
    model = restored_sinks.setdefault((name, sink["name"]), RestoredSink(streams[name], sink))
    findings = list(summarize(model.compare(rows, select_all(setup["source_dsn"], name) if sink["table"] else None), None))
    return {"rows": len(rows), "findings": [f for f in findings if f["kind"] not in PENDING], "pending": [f for f in findings if f["kind"] in PENDING]}


def read_topic(stream, sink, table):
    return read(stream, dict(sink, topic="public." + table, place=sink.get("place", "").replace("{topic}", table)))


def answer_tables(check, sink):
    """Renamed and dropped tables are compared only at the end, when raw shows where each of their topics ends."""
    name, final = check["stream"], check["final"]
    time = math.inf if final else check["due"]
    findings, rows = [], 0
    for first, table in list(tables[name].items()):
        if table.moved() and not final:
            continue
        try:
            topics = [read_topic(name, sink, topic) for topic in table.names]
        except Exception as error:
            traceback.print_exc()
            return {"error": repr(error)}
        follow_journal()
        if table.moved() and not final:  # it was renamed or dropped during the read
            continue
        found = table.compare_topics(sink, topics, time)
        if final and sink["latest"] and not table.dropped:
            found += table.compare_source(select_all(setup["source_dsn"], table.names[-1]), topics[-1])
        findings += [(kind, f"{first}: {text}") for kind, text in found]
        rows += sum(map(len, topics))
    return {"findings": list(summarize(findings, check["claim"])), "rows": rows}


def answer(check):
    follow_journal()
    name, stream = check["stream"], streams[check["stream"]]
    sink = next((s for s in stream.setup["sinks"] if s["name"] == check["sink"]), {"kind": "raw", "forwards": False, "latest": False})
    sink = dict(sink, verbatim=sink["kind"] in VERBATIM, final=check["final"], table=stream.setup["table"])
    due, forgotten = stream.due(check["due"]), set(stream.forgotten)
    due += [r for table in tables[name].values() for r in table.due(check["due"])]
    if check["claim"] and len(due) + len(forgotten) <= verified[name, check["sink"]]:
        return {"skipped": True}
    if check["final"]:
        parsed.clear()
    if tables[name]:
        result = answer_tables(check, sink)
        if check["claim"] and "error" not in result:
            verified[name, check["sink"]] = len(due)
        return dict(result, records=len(due))
    try:
        rows = read(name, sink)
    except Exception as error:
        traceback.print_exc()
        return {"error": repr(error)}
    follow_journal()  # the sink may have records that were sent while it was read
    if check["restored"]:
        return answer_restored(name, sink, rows)
    findings, copies = stream.compare(sink, rows, check["due"], forgotten)
    if check["claim"]:
        verified[name, check["sink"]] = len(due) + len(forgotten)
    kept = [r for r in stream.records.values() if r.key not in stream.forget and r.rows(sink)]
    if sink["kind"] == "raw":
        raw_copies[name] = copies
    elif check["final"] and sink["table"]:
        findings += stream.compare_source(select_all(setup["source_dsn"], name), rows)
    elif check["final"] and name in raw_copies and not stream.setup["dedup"] and not stream.setup["latest"]:
        findings += [("differs from raw", f"{r} has {len(copies[r.id])} copies, and {len(raw_copies[name][r.id])} in raw")
                     for r in kept if copies[r.id] and len(copies[r.id]) != len(raw_copies[name][r.id])]
    return {"findings": list(summarize(findings, check["claim"])), "rows": len(rows),
            "erasable": stream.erasable(check["erasable"], rows, copies) if check["erasable"] else [],
            "records": len(due), "erased": sum(r.key in forgotten for r in due),
            "repeats": sum(max(r.sends, len(r.posts)) - 1 for r in kept), "copies": sum(max(len(copies[r.id]) - 1, 0) for r in kept)}


for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)
