"use strict";

// The tables of sinks that have one for each topic. The node selects and sorts them.

const tableStates = ["paused", "blocked", "waiting", "unknown", "behind", "live"]; // the worst first

// tablePattern is the text that the names of the listed tables contain. If it is empty, the worst tables are listed.
let tablePattern = new URLSearchParams(location.search).get("tables") || "";

// filterTables sets the pattern for all sinks, and keeps it in the address so that the view can be shared.
function filterTables(pattern) {
  tablePattern = pattern;
  document.querySelectorAll(".sink-tables input").forEach(box => { if (box.value !== pattern) box.value = pattern; });
  const address = new URL(location.href);
  address.search = tableQuery();
  history.replaceState(null, "", address);
  document.querySelectorAll(".sink-tables .scroll").forEach(e => e.scrollTo(0, 0));
  clearTimeout(filterTables.timer);
  filterTables.timer = setTimeout(refresh, 200); // after the last key
}

const tableQuery = () => tablePattern === "" ? "" : "?" + new URLSearchParams({tables: tablePattern});

// newSinkTables returns an empty section. Its controls are never replaced, so that they keep the focus.
function newSinkTables(sink) {
  const box = element("input");
  box.type = "search";
  box.placeholder = "Filter by name";
  box.ariaLabel = `Filter the tables of sink ${sink} by name`;
  box.value = tablePattern;
  box.addEventListener("input", () => filterTables(box.value));
  const button = element("button");
  button.type = "button";
  button.addEventListener("click", () => filterTables(tablePattern === "" ? "*" : ""));
  const list = table(`Tables of sink ${sink}`, ["table", "state", "behind", "delay", "last commit", "complete through"], []);
  list.querySelectorAll("th:nth-child(n+3)").forEach(th => th.className = "number");
  const section = element("div", undefined, "sink-tables", element("div", undefined, "controls", element("h2"), box, button), list, element("p", undefined, "note"));
  section.dataset.sink = sink;
  return section;
}

// tableCause is equal for the tables that fail alike, although their errors name them.
const tableCause = (t) => t.summary || t.last_error?.split(t.name + ": ").at(-1);

// tableRows returns the row of a table in a list, and another one for its problem, unless the table before it has the same.
function tableRows(t, i, list) {
  const level = t.damaged ? "bad" : t.state === "unknown" ? "warn" : stateLevels[t.state];
  const commit = element("td", t.last_commit_s === null ? "none seen" : `${duration(t.last_commit_s)} ago`, "number");
  if (t.last_commit_s === null) commit.title = "No node has committed to this table since it started to fill it.";
  const complete = element("td", t.complete_through ? utcTime(t.complete_through) : "-", isLate(t) ? "number warn" : "number");
  complete.title = t.complete_held_by || "";
  const row = element("tr", undefined, undefined, element("td", t.name), element("td", t.damaged ? "damaged" : t.state, level),
    element("td", count(t.behind_records), "number"), element("td", duration(t.behind_s), "number"), commit, complete);
  if (!t.last_error || i > 0 && tableCause(list[i - 1]) === tableCause(t)) return [row];
  const problem = element("td", (t.summary || t.last_error) + (t.for_s === undefined ? "" : ` (for ${duration(t.for_s)})`), "problem");
  problem.colSpan = 6;
  problem.title = t.last_error;
  return [row, element("tr", undefined, undefined, problem)];
}

// listedTables says which tables are listed. pattern is that of the response.
function listedTables(tables, pattern) {
  const listed = tables.listed.length, more = scrolls(tables) ? " Scroll the list to see them all." : "";
  if (tables.omitted === 0) return more && `Showing all ${count(listed)}.${more}`;
  if (pattern === "") return `Showing the worst ${listed} of ${count(tables.count)}.`;
  if (listed === 0) return `No name contains “${pattern}”.`;
  return `${count(listed)} of ${count(tables.count)} names ${listed === 1 ? "contains" : "contain"} “${pattern}”.${more}`;
}

const scrolls = (tables) => tables.listed.length > 20;

// showSinkTables updates the sections of a stream's sinks within place.
function showSinkTables(place, s, pattern) {
  const gone = new Map([...place.children].map(e => [e.dataset.sink, e]));
  for (const {name, tables} of s.sinks.filter(k => k.tables)) {
    const section = gone.get(name) || place.appendChild(newSinkTables(name));
    gone.delete(name);
    const totals = tableStates.filter(state => tables.states[state]).map(state => `${count(tables.states[state])} ${state}`);
    section.querySelector("h2").textContent = `Sink ${name}: ${count(tables.count)} ${tables.count === 1 ? "table" : "tables"} (${totals.join(", ")}${tables.damaged ? `; ${count(tables.damaged)} damaged` : ""})`;
    const button = section.querySelector("button");
    button.textContent = pattern === "" ? "Show all" : "Show the worst";
    button.hidden = pattern === "" && tables.omitted === 0;
    section.classList.toggle("long", scrolls(tables));
    section.querySelector(".scroll").hidden = tables.listed.length === 0;
    section.querySelector("tbody").replaceChildren(...tables.listed.flatMap(tableRows));
    section.querySelector(".note").textContent = listedTables(tables, pattern);
  }
  gone.forEach(e => e.remove());
}
