"use strict";

// quorum says in a sentence how the cluster is.
function quorum(c) {
  const words = (level, text) => ({level, text});
  const kept = c.failure_tolerance === null ? "" : c.failure_tolerance > 0 ? `, tolerates ${c.failure_tolerance} node ${c.failure_tolerance === 1 ? "failure" : "failures"}` : ", tolerates no node failure";
  switch (c.state) {
  case "no_quorum": return words("bad", `no quorum: ingestion continues, recovery is paused. ${c.mend || c.waiting || ""}`);
  case "founding": case "restoring": case "stopping": return c.mend ? words("bad", c.mend) : words("work", `${c.state}: ${c.waiting || "in progress"}`);
  case "degraded": return words("warn", `degraded${kept} (configured size ${c.size})`);
  }
  return words("good", `healthy${kept}`);
}

const hasDeparted = (member) => member.state === "left" || member.state === "failed";

// departedLast sorts a copy of a cluster's members, and otherwise keeps their order.
const departedLast = (members) => [...members].sort((a, b) => hasDeparted(a) - hasDeparted(b));

const levels = ["good", "work", "warn", "bad"];
const health = {good: "ok", work: "busy", warn: "warning", bad: "error"};

// problemsFirst sorts a copy of streams by their verdicts, and otherwise keeps the order of the configuration.
const problemsFirst = (streams) => [...streams].sort((a, b) => levels.indexOf(b.verdict.level) - levels.indexOf(a.verdict.level));

// whole is the sentence at the top: the stream that needs attention most, or that all is well. rest says how
// it is with the others.
function whole(streams) {
  if (streams.length === 0) return {level: "good", text: "This node has no streams.", rest: ""};
  const order = problemsFirst(streams);
  const worst = order[0], rate = streams.reduce((n, s) => n + s.rate, 0);
  const troubled = order.filter(s => s.verdict.level !== "good").length;
  const flow = `${count(Math.round(rate))} records/s`;
  if (troubled === 0 && streams.length > 1) return {level: "good", text: `All ${streams.length} streams are healthy.`, rest: flow};
  const text = `${worst.name}: ${worst.verdict.text}.`;
  const parts = existing(worst);
  const rest = streams.length === 1 ? ` · ${count(parts)} ${parts === 1 ? "partition" : "partitions"}` : troubled === 1 ? `, the other ${streams.length === 2 ? "stream is" : `${streams.length - 1} streams are`} healthy` : `, ${troubled} of ${streams.length} streams are behind or need attention`;
  return {level: worst.verdict.level, text, rest: flow + rest};
}

// withFailedVoters replaces a sentence that reports no problem while failed voters degrade the cluster. c may be null.
function withFailedVoters(said, c) {
  const failed = c?.state === "degraded" ? (c.members || []).filter(m => m.state === "failed" && (m.roles || []).includes("voter")).map(m => m.id) : [];
  if (said.level !== "good" || failed.length === 0) return said;
  const text = failed.length === 1 ? `Voter ${failed[0]} has failed; restart it, or add a node.` : `Voters ${failed.join(", ")} have failed; restart them, or add nodes.`;
  return {level: "warn", text, rest: `${said.text} ${said.rest}`};
}

// silence returns a sentence to append about the nodes that have not answered, or "". c may be null.
function silence(nodes, c) {
  const ids = nodes.filter(n => n.error).map(n => n.id).join(", ");
  if (ids === "") return "";
  if (c?.state === "stopping") return `. This node is stopping, so figures lack ${ids}; open the page of another node`;
  return `. No response from ${ids}, so figures are incomplete; restart what has failed`;
}

// errorDetails returns the errors of a stream that its verdict only summarizes.
function errorDetails(s) {
  const ofSinks = s.sinks.filter(k => k.summary).map(k => `${s.name}, sink ${k.name}: ${k.last_error}`);
  return s.summary ? [`${s.name}: ${s.reason}`, ...ofSinks] : ofSinks;
}

// intakeLabel names the stage between the source and the sinks.
const intakeLabel = (sole) => sole ? "read" : "raw";

// recorded returns a stream's history from its first known point on, and how many seconds that spans.
// It has at least a minute, so that the time axis has a range.
function recorded(past, stream, sole) {
  const plots = past.plots.filter(p => p.stream === stream);
  const known = plots.map(p => p.values.length - p.values.findIndex((v, i) => v !== null || i === p.values.length - 1));
  const points = Math.max(1 + Math.ceil(60 / past.step_s), ...known);
  return {
    seconds: (points - 1) * past.step_s,
    times: Array.from({length: points}, (_, i) => past.end - (points - 1 - i) * past.step_s),
    lines: plots.map(p => ({name: p.sink || intakeLabel(sole), what: p.what, values: p.values.slice(-points)})),
  };
}

// reasons of rejects, in words.
const reasons = {decode: "decoding failed", contract: "value does not fit its column", sink: "refused by the destination", oversize: "larger than max_record", dq: "rule or expression of a table"};

// inWords spells out the code with which an alarm begins, such as disk_hangs.
const inWords = (text) => text.replace(/^disk_(?=\w+:)/, "disk ");

// shortCause returns the end of a long error, where its cause is. The operations that have failed come before that.
function shortCause(text) {
  const most = 80;
  if (text.length <= most) return text;
  const [line] = text.split("\n"), clauses = line.split(": ");
  while (clauses.length > 1 && clauses.join(": ").length > most) clauses.shift();
  const cause = clauses.join(": ");
  return cause.length > most ? cause.slice(0, most) + "…" : cause;
}

// nameAll lists things of a kind, and nameOrCount counts them instead if they are many.
const nameAll = (kind, names) => names.length === 0 ? "" : `${kind}${names.length > 1 ? "s" : ""} ${names.join(", ")}`;
const nameOrCount = (kind, names) => names.length > 3 ? `${count(names.length)} ${kind}s` : nameAll(kind, names);

// summarize splits an event into its first clause, short details, and the full ones if they say more.
function summarize(e) {
  const about = e.about || {}, given = (...keys) => keys.filter(k => about[k]);
  const [, summary, rest] = inWords(e.text).match(/^(.*?)(?:(?:[:;.] |, (?=so ))(.*))?$/s);
  const nodes = e.nodes || (e.node ? [e.node] : []), tables = e.tables || given("table").map(k => about[k]);
  const subject = given("stream", "sink", "topic", "partition").map(k => `${k} ${about[k]}`).join(", ");
  const causes = given("key", "field", "reason", "detail", "error", "columns").map(k => k === "reason" && reasons[about[k]] || about[k]);
  const origin = list => about.member && nodes.length > 0 ? `reported by ${nodes.join(", ")}` : list("node", nodes);
  const describe = (list, texts) => [origin(list), subject, list("table", tables), rest, ...texts].filter(d => d).join(" · ");
  const details = describe(nameOrCount, causes.map(shortCause)), full = describe(nameAll, causes);
  return {summary: summary + (e.count > 1 ? ` (${e.count} times)` : ""), details, ...(full === details ? {} : {full})};
}

// ago says how long before now a time in RFC 3339 was.
function ago(time, now = Date.now()) {
  const seconds = (now - Date.parse(time)) / 1000;
  const [unit, length] = [["day", 86400], ["hour", 3600], ["minute", 60]].find(([, length]) => seconds >= length) || [];
  return unit ? new Intl.RelativeTimeFormat("en").format(-Math.floor(seconds / length), unit) : "just now";
}

// existing is how many partitions a stream has, whoever reads them.
function existing(s) { return Object.values(s.topics || {}).reduce((a, b) => a + b, 0) || s.partitions.length; }

// duration writes seconds for people.
function duration(s) {
  if (s === null || s === undefined) return "?";
  const [h, m] = [Math.floor(s / 3600), Math.floor(s / 60) % 60];
  const rest = Math.floor(s % 60);
  return h > 0 ? `${h} h ${m} min` : m === 0 ? `${Math.ceil(s)} s` : m >= 10 || rest === 0 ? `${m} min` : `${m} min ${rest} s`;
}

// count writes a number for people; what is not known is a question mark.
function count(n) { return n === null || n === undefined ? "?" : n.toLocaleString("en"); }

// scales has, for each unit of a plot, the distances between the labels of its axis and their format. No distance is
// finer than the format, or labels would repeat.
const scales = {
  s: {steps: [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14400, 28800, 86400, 604800], format: duration},
  records: {steps: Array.from({length: 10}, (_, i) => [1, 2, 5].map(n => n * 10 ** i)).flat(), format: (v) => count(v === null ? v : Math.round(v))},
};
