"use strict";

// tableCounts returns the lines below the name of a derived table.
function tableCounts(t) {
  if (Object.keys(t.by_sink || {}).length === 0) return ["not computed: no sink reads it"];
  const rules = Object.entries(t.rules || {}), failed = rules.reduce((n, [, byRule]) => n - byRule, t.rejected);
  return [`${count(t.written)} written, ${count(t.filtered)} filtered`, ...rules.map(([rule, n]) => `rule ${rule}: ${count(n)} rejected`),
    failed > 0 ? `failed expressions: ${count(failed)} rejected` : "",
    ...Object.entries(t.warnings || {}).map(([rule, n]) => `rule ${rule}: ${count(n)} kept`),
    ...Object.entries(t.absent || {}).map(([field, n]) => `field ${field}: ${count(n)} read before it arrived`)];
}

// tableGraph draws the derived tables of a stream, if it has any. Each table has one input, so the graph is
// a tree with the stream as its root and the sinks as its leaves.
function tableGraph(s) {
  if (!s.tables) return [];
  const branch = (node, children) => element("li", undefined, undefined, node, ...(children.length > 0 ? [element("ul", undefined, undefined, ...children)] : []));
  const source = (k) => s.tables.find(t => t.sinks.includes(k.name))?.name ?? s.name;
  // Nodes of a cluster may disagree during a rollout; each table is drawn at most once.
  const left = new Set(s.tables);
  const below = (name) => [
    ...s.sinks.filter(k => source(k) === name).map(k => branch(box(`sink ${k.name}`, `${sinkLevel(k)} leaf`, ...sinkLines(s, k)), [])),
    ...s.tables.filter(t => t.from === name && left.delete(t)).map(t => branch(box(t.name, "", ...tableCounts(t)), below(t.name)))];
  const tree = element("div", undefined, "scroll", element("ul", undefined, "tree", branch(box(s.name, "", "stream"), below(s.name))));
  tree.tabIndex = 0;
  tree.setAttribute("role", "region");
  tree.setAttribute("aria-label", "Tables of " + s.name);
  return [element("div", undefined, "tables", element("h2", "Tables, with counts since the stream started"), tree)];
}
