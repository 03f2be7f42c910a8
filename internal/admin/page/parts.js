"use strict";

// The parts of the page. Every text is put in as text (textContent), never as HTML: names and errors come
// from elsewhere.

function element(name, text, kind, ...children) {
  const e = document.createElement(name);
  if (text !== undefined && text !== null) e.textContent = text;
  if (kind) e.className = kind;
  e.append(...children);
  return e;
}

const stateLevels = {live: "good", running: "good", starting: "work", behind: "work", waiting: "warn", paused: "warn", stopped: "bad", blocked: "bad"};

function box(title, level, ...lines) {
  return element("div", undefined, "box " + level, element("b", title), ...lines.filter(l => l).map(l => element("span", l)));
}

// backlog says how far something is behind, and until when.
function backlog(records, seconds, done) {
  if (records === 0) return "caught up";
  if (records === null) return "lag unknown";
  return `${count(records)} records behind, ${duration(seconds)}` + (done ? `; ETA ${duration(done)}` : "");
}

const perSecond = (rate) => `${count(Math.round(rate))} records/s`;

const findingLevel = (f) => f.class === "doubt" ? "warn" : "bad";
const sinkLevel = (k) => k.audit?.state === "failed" || k.findings?.some(f => findingLevel(f) === "bad") ? "bad" : (k.findings || k.misfits || k.merged_rows || k.audit?.falling_behind) && k.state !== "blocked" ? "warn" : stateLevels[k.state] || "good";
const rawLevel = (s) => s.behind_records === null ? "" : s.behind_records - (s.buffered_records || 0) > 5 * s.rate ? "work" : "good";

// sinkLines returns the lines below the name of a sink.
function sinkLines(s, k) {
  return [k.state === "live" ? perSecond(k.rate) : `${k.state}, ${perSecond(k.rate)}`,
    k.state === "live" ? `${duration(k.behind_s)} behind${s.sole_sink ? "" : " raw"}` : backlog(k.behind_records, k.behind_s, k.done_s), k.left_out ? "no column for " + k.left_out.join(", ") : "",
    k.merged_rows ? `merged rows: ${count(k.merged_rows)}` : "",
    k.misfits ? `misfits: ${count(k.misfits.reduce((n, m) => n + m.values, 0))}` : "",
    k.complete_through ? `complete through ${utcTime(k.complete_through)}` : "",
    k.audit?.text.split(/[:;] /)[0]];
}

// utcTime shortens a time in RFC 3339, which the node sends in UTC.
const utcTime = (text) => text.replace("T", " ").replace("Z", " UTC");

// isLate reports whether a sink or a table should say what holds its time back. Every busy table lacks its latest records.
const isLate = (t) => Boolean(t.complete_held_by) && !t.complete_unsupported && !(Date.now() - Date.parse(t.complete_through) < 10 * 60 * 1000);

// completeness explains why the times of a stream's sinks are late or missing.
function completeness(s) {
  if (s.sinks.length > 0 && s.sinks.every(k => k.complete_unsupported)) return [element("p", `Complete through: ${s.sinks[0].complete_held_by}`, "note")];
  return s.sinks.filter(isLate).map(k => element("p", `The time through which sink ${k.name} is complete is held back: ${k.complete_held_by}`, "warn"));
}

// flow draws the data path. With derived tables it ends at raw, and tableGraph draws the sinks.
function flow(s) {
  const topics = Object.keys(s.topics || {});
  const sinks = element("div", undefined, "sinks", ...s.sinks.map(k => box(k.name, sinkLevel(k), ...sinkLines(s, k))));
  const level = stateLevels[s.state] || "good";
  const rawFails = Boolean(s.summary && s.flow); // an open stream has a summary only for a failed write
  const parts = [box("source", rawFails ? "good" : level, topics.length === 1 ? topics[0] : topics.length > 0 ? `${count(topics.length)} topics` : "", `${count(existing(s))} ${existing(s) === 1 ? "partition" : "partitions"}`),
    element("i"), box(intakeLabel(s.sole_sink), rawFails ? level : rawLevel(s), perSecond(s.rate), backlog(s.behind_records, s.behind_s, s.done_s))];
  if (s.sinks.length > 0 && !s.tables) parts.push(element("i"), sinks);
  return element("div", undefined, "flow", ...parts);
}

// bottleneck names the stage that limits a stream, and shows whether the stream is throttled. The source is no limit
// while no records are known to wait in it.
function bottleneck({flow: f, behind_records}) {
  if (!f || f.bottleneck === "source" && !behind_records && !f.reason) return [];
  const stage = f.sink ? `sink ${f.sink}` : f.bottleneck, state = f.reason ? `${f.state} (${f.reason})` : f.state;
  return [element("p", `Bottleneck: ${stage} · flow control: ${state} · ingest pressure: ${Math.round(100 * f.pressure)}%`, f.reason ? "warn" : "note"),
    ...f.advice ? [element("p", `Advice: ${f.advice}`, "note")] : []];
}

function lagLevel(p) {
  if (p.held) return "bad";
  return p.lag === null ? "unknown" : p.lag_s > 60 ? "warn" : p.lag_s > 5 ? "work" : "";
}

// partitions shows each partition as a cell, and those that are the furthest behind as a table.
function partitions(s) {
  const all = [...s.partitions].sort((a, b) => (b.held ? 1 : 0) - (a.held ? 1 : 0) || (b.lag || 0) - (a.lag || 0));
  const cells = element("div", undefined, s.partitions.length > 200 ? "cells many" : "cells");
  cells.setAttribute("role", "img");
  const unknown = all.filter(p => lagLevel(p) === "unknown").length, late = all.filter(p => lagLevel(p) !== "").length - unknown;
  const title = `Partitions: ${count(all.length)}` + (late > 0 ? `, ${count(late)} lagging or held` : "") + (unknown > 0 ? `, lag unknown for ${count(unknown)}` : "");
  cells.setAttribute("aria-label", title);
  for (const p of all) {
    const cell = element("i", undefined, lagLevel(p));
    cell.title = `${p.topic}/${p.partition}: ${p.held || count(p.lag) + " records behind"}${p.node ? (p.adopted ? ", adopted by " : ", read by ") + p.node : ""}`;
    cells.append(cell);
  }
  const rows = all.filter(p => p.held || p.lag > 0).slice(0, 6);
  const part = element("div", undefined, undefined, element("h2", title), cells);
  if (s.unread) part.append(element("p", `Not assigned to a reachable node: ${s.unread.slice(0, 10).map(u => `${u.topic}/${u.partition}`).join(", ")}${s.unread.length > 10 ? ` and ${s.unread.length - 10} more` : ""}`, "warn"));
  for (const text of s.source_warnings || []) part.append(element("p", text, "warn"));
  for (const p of all.filter(p => p.held).slice(0, 5)) part.append(element("p", `${p.topic}/${p.partition}: ${p.held}`, "bad"));
  if (rows.length > 0) part.append(table("Partitions of " + s.name + " with the highest lag", ["partition", "behind", "delay", ...(rows[0].node ? ["node"] : [])],
    rows.map(p => [`${p.topic}/${p.partition}`, count(p.lag), duration(p.lag_s), ...(p.node ? [p.node] : [])])));
  return part;
}

function table(caption, heads, rows) {
  const t = element("table");
  t.setAttribute("aria-label", caption);
  const head = t.createTHead().insertRow();
  const kind = (cell) => /^[0-9?]/.test(cell || "") ? "number" : "";
  heads.forEach((h, i) => {
    const th = element("th", h, rows.length > 0 ? kind(rows[0][i]) : "");
    th.scope = "col";
    head.append(th);
  });
  const body = t.createTBody();
  for (const row of rows) {
    const tr = body.insertRow();
    for (const cell of row) tr.append(element("td", cell, kind(cell)));
  }
  const scroll = element("div", undefined, "scroll", t);
  scroll.tabIndex = 0;
  scroll.setAttribute("role", "region");
  scroll.setAttribute("aria-label", caption);
  return scroll;
}

const outcomes = {extra: "column _extra", dropped: "raw only", null: "read as null by a query", rejected: "rejected by a query"};

// misfits returns the section on values that did not fit a column, if there are any.
function misfits(s) {
  const all = s.sinks.flatMap(k => (k.misfits || []).map(m => ({...m, sink: k.name}))).sort((a, b) => b.values - a.values);
  if (all.length === 0) return [];
  const rows = all.slice(0, 10).map(m => [m.field, m.topic, m.sink, s.sole_sink && m.outcome === "dropped" ? "the source only" : outcomes[m.outcome] || m.outcome, count(m.values)]);
  const title = "Misfits: values that did not fit a column" + (all.length > rows.length ? ` (top ${rows.length} of ${all.length} fields)` : "");
  const remedies = s.sole_sink ? [] : [ // both commands need raw
    element("p", "To change a column's type, declare it in decode.value.columns, and run: ", "note", element("code", `twgd apply --stream ${s.name}`)),
    element("p", "After altering a table: ", "note", element("code", `twgd sink rebuild -c FILE ${s.name}/SINK`))];
  return [element("div", undefined, "misfits", element("h2", title, "warn"), table("Misfits of " + s.name, ["field", "topic", "sink", "outcome", "values"], rows),
    ...remedies)];
}

// findings lists what is known to be wrong with the tables of a stream, the first few of each sink.
function findings(s) {
  const most = 10;
  return s.sinks.flatMap(({name, findings = []}) => [
    ...findings.slice(0, most).map(f => element("p", `${f.text}; ${f.remedy}`, findingLevel(f))),
    ...findings.length > most ? [element("p", `Sink ${name} has ${count(findings.length - most)} more findings.`, "note")] : []]);
}

// audits returns the results of the last audit that say more than fits the box of a sink.
function audits(s) {
  const all = [["stream", s.audit], ...s.sinks.map(k => ["sink " + k.name, k.audit])];
  return all.filter(([, a]) => a?.at && (a.state !== "verified" || a.foreign > 0 || a.falling_behind || s.sinks.length === 0))
    .map(([name, a]) => element("p", `${name}: ${a.text}`, a.state === "failed" ? "bad" : a.falling_behind ? "warn" : "note"));
}

// aside says what did not reach the sinks, and how to look at it.
function aside(s) {
  const part = element("div", undefined, undefined, element("h2", "Rejected records"));
  const drops = Object.entries(s.drops || {}).filter(([, n]) => n > 0).map(([why, n]) => `${count(n)} ${why}`).join(", ");
  const rejected = s.quarantine.records;
  if (!rejected) part.append(element("p", rejected === 0 ? "None." : "Not known yet."));
  else part.append(table("Records that sinks have rejected", ["records", "sink", "reason"], (s.quarantine.rejects || []).slice(0, 6).map(r => [count(r.records), r.sink, reasons[r.reason] || r.reason])));
  if (rejected) part.append(element("p", `They remain in ${s.sole_sink ? "the source until its retention deletes them" : "raw"}. To inspect them: `, undefined, element("code", `twgd quarantine cat -c FILE --stream ${s.name}`)));
  if (drops) part.append(element("p", `Omitted from sinks: ${drops}.`));
  if (s.dedup) part.append(repeated(s.dedup));
  return part;
}

function repeated(dedup) {
  const sum = (byReason) => Object.values(byReason || {}).reduce((a, b) => a + b, 0);
  let text = `${count(dedup.duplicates)} of ${count(dedup.checked)} records were duplicates, ${count(dedup.dropped)} of them dropped; `
    + `${count(sum(dedup.unavailable))} were not checked, ${count(sum(dedup.unkeyed))} had no content.`;
  if (dedup.reason) text += ` Deduplication suspended: ${dedup.reason}.`;
  if (dedup.window_held_s !== null && dedup.window_held_s < dedup.window_s) text += ` Only the last ${duration(dedup.window_held_s)} are compared, because dedup.max_entries is reached.`;
  return element("p", text);
}

// draw makes a plot of the last hour. Lines are raw and the sinks.
function draw(place, title, plots, unit) {
  const style = getComputedStyle(document.documentElement), colour = (name) => style.getPropertyValue(name).trim();
  const {steps, format} = scales[unit];
  const axis = {stroke: colour("--quiet"), grid: {stroke: colour("--line"), width: 1}, ticks: {stroke: colour("--line"), width: 1}, font: "12px system-ui, sans-serif"};
  const series = plots.lines.map((l, i) => ({label: l.name, stroke: colour(`--plot-${i % 6}`), width: 2, points: {show: plots.times.length < 10}, value: (_, v) => format(v)}));
  const clock = (t) => new Date(1000 * t).toLocaleTimeString([], {hour: "2-digit", minute: "2-digit"});
  const last = plots.times.length - 1;
  const options = {width: Math.max(place.clientWidth, 200), height: 190, series: [{label: "at", value: (_, v) => v === null ? "" : clock(v)}, ...series],
    padding: [null, 40, null, null], // room for half of the last time
    scales: {y: {range: (_, low, high) => [0, Math.max(high || 0, 1)]}}, cursor: {y: false, drag: {x: false, y: false}},
    axes: [{...axis, space: 80, incrs: scales.s.steps.filter(s => s >= 60), values: (_, all) => all.map(clock)}, {...axis, size: 70, values: (_, all) => all.map(format), incrs: steps}],
    hooks: {setCursor: [(u) => { if (u.cursor.idx === null || u.cursor.idx === undefined) u.setLegend({idx: last}); }]}};
  const plot = new uPlot(options, [plots.times, ...plots.lines.map(l => l.values)], place);
  plot.setLegend({idx: last}); // without a mouse it shows what is so now
  plot.root.setAttribute("role", "img");
  plot.root.setAttribute("aria-label", title + ": " + plots.lines.map(l => `${l.name} ${format(l.values.at(-1) ?? null)} now`).join(", "));
  return plot;
}
