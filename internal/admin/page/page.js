"use strict";

const every = 2000; // milliseconds between two questions
const historyEvery = 15000;
let answered = null;
let past = {end: 0, step_s: 15, plots: []}; // the last hour
let asked = 0; // when the last hour and the events were asked for
let shown = []; // the streams of the last response
let shownPattern = ""; // the tablePattern that it was asked with
const opened = new Map(); // streams that somebody has opened or closed
const expanded = new Set(); // the keys of the events whose full text somebody has opened
const drawn = new Map(); // stream → its plots

// set changes a text only where it differs, so that a screen reader says what is new and nothing else.
function set(id, text, kind) {
  const e = document.getElementById(id);
  if (e.textContent !== text) e.textContent = text;
  if (kind !== undefined && e.className !== kind) e.className = kind;
}

function show(now) {
  const c = now.cluster, said = withFailedVoters(whole(now.streams), c);
  const nodes = c ? ` · cluster ${c.name}, ${c.mend ? "needs an operator" : quorum(c).text}` : "";
  set("facts", `${now.node.id} · ${now.version} · up for ${duration(now.node.uptime_s)}${nodes}`);
  document.title = `${said.level === "good" ? "" : "! "}${now.node.id} - twgd`;
  // Numbers in the sentence change all the time; it is announced again when the words do.
  if (document.getElementById("sentence").dataset.words !== words(said.text)) document.getElementById("sentence").ariaLive = "polite";
  else document.getElementById("sentence").ariaLive = "off";
  document.getElementById("sentence").dataset.words = words(said.text);
  set("sentence", said.text, said.level === "good" ? "" : said.level);
  const errors = problemsFirst(now.streams).flatMap(errorDetails);
  document.getElementById("errors").hidden = errors.length === 0;
  set("error-texts", errors.join("\n"));
  const unapplied = now.nodes.find(n => n.config_unapplied);
  const files = unapplied ? `. Configuration not applied on ${unapplied.id}: ${unapplied.config_unapplied}` : "";
  set("rest", said.rest + files + silence(now.nodes, c));
  const focused = document.activeElement?.getAttribute("aria-label");
  showStreams(now.streams);
  if (c) showCluster(now, c);
  if (focused) [...document.querySelectorAll(".scroll")].find(e => e.getAttribute("aria-label") === focused)?.focus({preventScroll: true});
}

const words = (text) => text.replace(/[0-9][0-9,.]*/g, "#");

const verdictLine = (v) => [element("span", health[v.level], "health " + v.level), element("span", v.text, v.level === "good" ? "" : v.level)];

function showStreams(streams) {
  shown = streams;
  const main = document.getElementById("streams");
  const gone = new Map([...main.children].map(e => [e.dataset.stream, e]));
  const several = streams.length > 1;
  main.classList.toggle("several", several);
  main.style.setProperty("--name", `${Math.max(0, ...streams.map(s => s.name.length)) + 1}ch`);
  problemsFirst(streams).forEach((s, i) => {
    let d = gone.get(s.name);
    gone.delete(s.name);
    if (!d) {
      d = element("details", undefined, "stream", element("summary"), element("div", undefined, "now"), element("div", undefined, "by-sink"),
        element("div", undefined, "two plots"), element("div", undefined, "two detail"));
      d.dataset.stream = s.name;
      d.querySelector("summary").addEventListener("click", (e) => {
        e.preventDefault();
        opened.set(s.name, !d.open);
        showStreams(shown);
      });
      d.addEventListener("toggle", () => { if (d.open) plot(d, s.name); });
    }
    d.classList.toggle("sole", Boolean(s.sole_sink));
    if (main.children[i] !== d) main.insertBefore(d, main.children[i] || null);
    const open = opened.get(s.name) ?? !several;
    if (d.open !== open) d.open = open;
    d.querySelector("summary").replaceChildren(element("b", s.name), ...(several ? verdictLine(s.verdict) : [])); // a single one is told above
    if (!open) return;
    const scrolled = d.querySelector(".tables .scroll")?.scrollLeft;
    d.querySelector(".now").replaceChildren(flow(s), ...bottleneck(s), ...tableGraph(s), ...findings(s), ...completeness(s), ...audits(s), ...misfits(s));
    if (scrolled) d.querySelector(".tables .scroll")?.scrollTo(scrolled, 0);
    showSinkTables(d.querySelector(".by-sink"), s, shownPattern);
    d.querySelector(".detail").replaceChildren(partitions(s), aside(s));
  });
  gone.forEach(e => e.remove());
}

// plot draws the last hour of a stream.
function plot(d, name) {
  const place = d.querySelector(".plots");
  (drawn.get(name) || []).forEach(p => p.destroy());
  place.replaceChildren();
  const sole = d.classList.contains("sole");
  const {seconds, times, lines} = recorded(past, name, sole);
  const minutes = Math.round(seconds / 60), period = minutes >= 60 ? "last hour" : `last ${minutes} min`;
  const kinds = [[`Records per second, ${period}`, "rate", "records"], [`Lag, ${period}: ${sole ? "reading behind the source, the sink behind reading" : "raw behind the source, sinks behind raw"}`, "behind_s", "s"]];
  const parts = kinds.map(([title]) => element("div", undefined, undefined, element("h2", title)));
  place.append(...parts); // both, so that each has its width
  drawn.set(name, kinds.flatMap(([title, what, unit], i) => {
    const plots = {times, lines: lines.filter(l => l.what === what)};
    if (plots.lines.length > 0) return [draw(parts[i], title, plots, unit)];
    parts[i].append(element("p", "No data yet. Samples are taken every 15 seconds.", "note"));
    return [];
  }));
}

// age shows how long ago something was, with the exact time as a tooltip.
function age(time) {
  const e = element("time", ago(time));
  e.dateTime = time;
  e.title = new Date(time).toLocaleString();
  return e;
}

// expandable shows a short text that opens to the full one. It stays open when the events are replaced.
function expandable(key, short, full) {
  const e = element("details", undefined, undefined, element("summary", short), element("span", full));
  e.open = expanded.has(key);
  e.addEventListener("toggle", () => e.open ? expanded.add(key) : expanded.delete(key));
  return e;
}

function showEvents(list) {
  const items = list.slice(0, 12).map(e => {
    const {summary, details, full} = summarize(e);
    const text = full ? expandable(e.text + (e.since || e.time), details, full) : element("span", details);
    return element("li", undefined, undefined, age(e.time), element("div", undefined, "event", element("b", summary, {WARN: "warn", ERROR: "bad"}[e.level]), text));
  });
  document.querySelector("#events ul").replaceChildren(...(items.length > 0 ? items : [element("li", "No events.")]));
}

function showCluster(now, c) {
  const section = document.getElementById("cluster"), said = quorum(c);
  section.hidden = false;
  const reads = (id) => now.streams.reduce((n, s) => n + s.partitions.filter(p => p.node === id || now.nodes.length === 1).length, 0);
  const rows = departedLast(c.members || []).map(m => {
    const node = now.nodes.find(n => n.id === m.id);
    return [m.id, m.state, (m.roles || []).join(", ") + (m.id === c.leader ? ", leader" : ""), node && !node.error ? count(reads(m.id)) : hasDeparted(m) ? "" : "?"];
  });
  section.lastElementChild.replaceChildren(element("p", said.text, said.level), ...(c.alarms || []).map(a => element("p", inWords(a), "warn")),
    table("Cluster nodes", ["node", "state", "roles", "partitions"], rows),
    ...(c.backup ? [element("p", "Last backup: ", "note", c.backup.last ? age(c.backup.last) : "unknown; run `twgd backup ls`", c.backup.error ? "; the last attempt failed: " + c.backup.error : "")] : []));
}

function trouble(text) {
  set("trouble", text);
  document.getElementById("trouble").hidden = text === "";
}

async function ask(view) {
  const here = location.origin + location.pathname; // without a password that the address may have
  const answer = await fetch(new URL(view, here), {cache: "no-store", signal: AbortSignal.timeout(10000)});
  if (!answer.ok) throw new Error(`HTTP ${answer.status}`);
  return answer.json();
}

async function refresh() {
  try {
    if (Date.now() - asked >= historyEvery) {
      const [last, happened] = await Promise.all([ask("history"), ask("events")]);
      asked = Date.now();
      past = last;
      showEvents(happened);
      document.querySelectorAll("details.stream[open]").forEach(d => plot(d, d.dataset.stream));
    }
    const pattern = tablePattern, now = await ask("overview" + tableQuery());
    if (pattern !== tablePattern) return; // another request is under way
    shownPattern = pattern;
    show(now);
    answered = new Date();
    trouble("");
  } catch (e) {
    trouble(answered ? `No response since ${answered.toLocaleTimeString()}; the data below is stale.` : `No response: ${e.message}`);
  }
}

// A page that nobody sees asks nothing.
async function loop() {
  if (!document.hidden) await refresh();
  setTimeout(loop, every);
}

addEventListener("resize", () => document.querySelectorAll("details.stream[open]").forEach(d => plot(d, d.dataset.stream)));
loop();
