// Run by TestVerdict.
const fs = require("fs"), vm = require("vm"), assert = require("assert"), path = require("path");
vm.runInThisContext(fs.readFileSync(path.join(__dirname, "../page/verdict.js"), "utf8"));

function q(c, level, text) {
  const got = quorum({size: 3, failure_tolerance: 1, ...c});
  assert.strictEqual(got.level, level, JSON.stringify(got));
  assert.ok(got.text.includes(text), `${got.text} does not hold ${text}`);
}

q({state: "ok"}, "good", "tolerates 1 node failure");
q({state: "degraded", failure_tolerance: 0}, "warn", "degraded, tolerates no node failure (configured size 3)");
q({state: "no_quorum", failure_tolerance: null, mend: "start n2"}, "bad", "recovery is paused. start n2");
q({state: "founding", failure_tolerance: null, waiting: "for n1"}, "work", "founding: for n1");
q({state: "stopping", failure_tolerance: null, waiting: "ask another node"}, "work", "stopping: ask another node");
q({state: "restoring", failure_tolerance: null, waiting: "for n1", mend: "run twgd restore"}, "bad", "run twgd restore");

assert.deepStrictEqual(departedLast(["left", "active", "failed", "joining"].map(state => ({state}))).map(m => m.state), ["active", "joining", "left", "failed"]);
for (const [seconds, text] of [[-5, "just now"], [59, "just now"], [60, "1 minute ago"], [200, "3 minutes ago"], [7300, "2 hours ago"], [200000, "2 days ago"]]) {
  assert.strictEqual(ago("1970-01-01T00:00:00Z", 1000 * seconds), text);
}

const stream = (name, level, text, rate) => ({name, rate, partitions: [], topics: {t: 3}, verdict: {level, text}});
function w(level, text, rest, ...streams) {
  assert.deepStrictEqual(whole(streams), {level, text, rest});
}
const fine = {level: "good", text: "All 2 streams are healthy.", rest: "5 records/s"}, broken = {level: "bad", text: "b: broken.", rest: ""};
const members = [{id: "a", state: "failed", roles: ["voter"]}, {id: "b", state: "failed", roles: ["worker"]}, {id: "c", state: "active", roles: ["voter"]}];
assert.deepStrictEqual(withFailedVoters(fine, {state: "degraded", members}),
  {level: "warn", text: "Voter a has failed; restart it, or add a node.", rest: "All 2 streams are healthy. 5 records/s"});
assert.strictEqual(withFailedVoters(broken, {state: "degraded", members}), broken);
assert.strictEqual(withFailedVoters(fine, {state: "ok", members}), fine);
assert.strictEqual(withFailedVoters(fine, null), fine);
const nodes = [{id: "a"}, {id: "b", error: "refused"}];
assert.strictEqual(silence(nodes.slice(0, 1), null), "");
assert.match(silence(nodes, {state: "ok"}), /No response from b, .*restart/);
assert.strictEqual(silence(nodes, {state: "stopping"}), ". This node is stopping, so figures lack b; open the page of another node");
w("good", "This node has no streams.", "");
w("good", "a: fine.", "1,200 records/s · 3 partitions", stream("a", "good", "fine", 1200));
w("good", "All 2 streams are healthy.", "5 records/s", stream("a", "good", "fine", 2), stream("b", "good", "fine", 3));
w("bad", "b: broken.", "5 records/s, the other stream is healthy", stream("a", "good", "fine", 2), stream("b", "bad", "broken", 3));
w("warn", "b: away.", "6 records/s, 2 of 3 streams are behind or need attention", stream("a", "good", "fine", 2), stream("b", "warn", "away", 3), stream("c", "work", "late", 1));

for (const [seconds, text] of [[null, "?"], [0, "0 s"], [0.3, "1 s"], [59.5, "60 s"], [60, "1 min"], [200, "3 min 20 s"], [640, "10 min"], [7260, "2 h 1 min"]]) assert.strictEqual(duration(seconds), text);

for (const {steps, format} of Object.values(scales)) {
  for (const step of steps) assert.strictEqual(new Set([0, 1, 2, 3, 4].map(i => format(i * step))).size, 5, `labels repeat at a distance of ${step}`);
}

const plot = (stream, known) => ({stream, what: "rate", values: [...Array(240 - known).fill(null), ...Array(known).fill(7)]});
for (const [known, points] of [[0, 5], [1, 5], [41, 41], [240, 240]]) {
  const got = recorded({end: 9000, step_s: 15, plots: [plot("a", known), plot("b", 240)]}, "a");
  assert.deepStrictEqual([got.times[0], got.times.at(-1), got.seconds], [9000 - 15 * (points - 1), 9000, 15 * (points - 1)]);
  assert.deepStrictEqual(got.lines.map(l => l.values), [[...Array(points - known).fill(null), ...Array(known).fill(7)]]);
}
for (const [sole, name] of [[false, "raw"], [true, "read"]]) assert.strictEqual(recorded({end: 9000, step_s: 15, plots: [plot("a", 1)]}, "a", sole).lines[0].name, name);

assert.deepStrictEqual(summarize({text: "sink unavailable; retrying", count: 4, about: {stream: "a", sink: "db", reason: "refused"}}),
  {summary: "sink unavailable (4 times)", details: "stream a, sink db · retrying · refused"});
assert.deepStrictEqual(summarize({text: "disk_hangs: check it", node: "twgd-2"}), {summary: "disk hangs", details: "node twgd-2 · check it"});
const error = "iceberg: commit the rows of three nodes to table shop.a_table_with_a_long_name: the catalog returned HTTP 503: busy";
assert.deepStrictEqual(summarize({text: "commit failed", count: 9, nodes: ["a", "b"], tables: ["t1", "t2", "t3", "t4"], about: {table: "t4", error}}),
  {summary: "commit failed (9 times)", details: "nodes a, b · 4 tables · the catalog returned HTTP 503: busy", full: "nodes a, b · tables t1, t2, t3, t4 · " + error});
assert.strictEqual(summarize({text: "rows lost", about: {sink: "lake", table: "t1"}}).details, "sink lake · table t1");
assert.deepStrictEqual(summarize({text: "node a has failed: it does not respond", node: "b", about: {member: "a"}}), {summary: "node a has failed", details: "reported by b · it does not respond"});
assert.strictEqual(summarize({text: "records rejected", about: {reason: "dq"}}).details, "rule or expression of a table");
assert.deepStrictEqual(summarize({text: "configuration changed", about: {key: "node.log.level"}}), {summary: "configuration changed", details: "node.log.level"});

vm.runInThisContext(fs.readFileSync(path.join(__dirname, "../page/tables.js"), "utf8"));
assert.deepStrictEqual(tableCounts({by_sink: {db: {}}, written: 5, filtered: 1, rejected: 0, warnings: {has_email: 1200}, absent: {coupon: 2}}).filter(Boolean),
  ["5 written, 1 filtered", "rule has_email: 1,200 kept", "field coupon: 2 read before it arrived"]);
