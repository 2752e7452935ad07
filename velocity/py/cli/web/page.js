// Draws what the server says. All text of users goes through textContent.
"use strict";

const PAGE = 50, SHOWN = 60;  // documents at a time; points of a curve
const WINDOW = 30000;  // ms that the numbers about calls are of
const at = (id) => document.getElementById(id);
const state = {token: sessionStorage.getItem("token"), before: null, curves: {}, calls: [], offset: 0};

function make(name, text, className) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (className) made.className = className;
  return made;
}

async function ask(path, values = {}) {
  const headers = state.token ? {Authorization: `Bearer ${state.token}`} : {};
  const reply = await fetch(`${path}?${new URLSearchParams(values)}`, {headers});
  const said = await reply.json();
  if (reply.status === 401) {
    at("entry").hidden = false;
    document.querySelector("main").hidden = true;
    at("refused").textContent = state.token ? "This is not the token." : "";
    throw new Error("a token is needed");
  }
  if (said.error) throw new Error(said.error);
  return said;
}

// --- now -----------------------------------------------------------------------------------------

function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(unit && bytes < 100 ? 1 : 0)} ${units[unit]}`;
}
const count = (number) => Math.round(number).toLocaleString("en");

function tiles(now, before, seconds) {
  const rate = (name) => before && seconds > 0 ? Math.max(0, now[name] - before[name]) / seconds : 0;
  const reads = now.cache_hits + now.cache_misses;
  return [
    ["Writes a second", rate("writes"), count],
    reads ? ["Reads a second", rate("cache_hits") + rate("cache_misses"), count] : null,
    reads ? ["Reads from memory", 100 * now.cache_hit_ratio, (part) => `${part.toFixed(1)} %`] : null,
    ["Documents", now.documents, count],
    ["Memory", now.memory_usage, size],
    now.segments ? ["Disk", now.disk_usage, size] : null,
    now.segments ? ["Garbage on disk", 100 * now.garbage_ratio, (part) => `${part.toFixed(0)} %`] : null,
    now.lag ? ["Behind", now.lag, (lag) => `${lag.toFixed(2)} s`] : null,
  ].filter(Boolean);
}

function curve(values) {
  const most = Math.max(...values, 1e-9), SVG = "http://www.w3.org/2000/svg";
  const drawn = document.createElementNS(SVG, "svg"), line = document.createElementNS(SVG, "polyline");
  drawn.setAttribute("viewBox", `0 0 ${SHOWN - 1} 20`);
  drawn.setAttribute("preserveAspectRatio", "none");
  drawn.setAttribute("aria-hidden", "true");
  const first = SHOWN - values.length;
  line.setAttribute("points", values.map((value, n) => `${first + n},${19 - 18 * value / most}`).join(" "));
  drawn.append(line);
  return drawn;
}

function drawNow(stats) {
  const time = performance.now(), {before} = state;
  const shown = tiles(stats, before && before.stats, before && (time - before.time) / 1000);
  at("tiles").replaceChildren(...shown.map(([name, value, write]) => {
    const values = state.curves[name] ||= [];
    values.push(value);
    if (values.length > SHOWN) values.shift();
    const tile = make("li");
    tile.append(make("span", name), make("strong", write(value)), curve(values));
    return tile;
  }));
  state.before = {stats, time};
}

function drawHealth(health) {
  const soon = Object.values(health.checks).some((text) => text.startsWith("warning"));
  at("health").textContent = !health.ok ? "Problems found" : soon ? "Something will need you" : "All is well";
  at("health").className = !health.ok ? "bad" : soon ? "soon" : "well";
  const news = Object.entries(health.checks).filter(([, text]) => text !== "ok");
  at("problems").replaceChildren(...news.map(([check, text]) =>
    make("li", `${check}: ${text}`, text.startsWith("ok") ? "" : text.startsWith("warning") ? "soon" : "bad")));
}

// --- calls, slow queries, the cluster -------------------------------------------------------------

function duration(seconds) {
  const [factor, unit] = seconds < 1e-3 ? [1e6, "µs"] : seconds < 1 ? [1e3, "ms"] : [1, "s"];
  const shown = seconds * factor;
  return `${shown < 100 ? shown.toPrecision(2) : Math.round(shown)} ${unit}`;
}

const moment = (time) => `${time.$time.slice(0, 19).replace("T", " ")} UTC`;

// Seconds that a part of the calls took at most. Of times, each one counts what took up to twice as
// long as the one before, the first up to 256 ns.
function quantile(times, part) {
  let left = part * times.reduce((sum, each) => sum + each, 0);
  const last = times.findIndex((each) => (left -= each) <= 0);
  return 256e-9 * 2 ** last;
}

function drawRows(section, rows) {
  at(section).hidden = !rows.length;
  at(section).querySelector("tbody").replaceChildren(...rows.map((cells) => {
    const row = make("tr");
    row.append(...cells.map(([text, className]) => make("td", text, className)));
    return row;
  }));
}

function drawCalls(calls) {
  const time = performance.now(), known = state.calls;
  known.push({time, calls});
  while (known.length > 2 && time - known[0].time > WINDOW) known.shift();
  const before = known[0], seconds = (time - before.time) / 1000;
  const rows = Object.entries(calls).flatMap(([name, call]) => {
    const once = before.calls[name] || {count: 0, times: []};
    const times = call.times.map((each, n) => Math.max(0, each - (once.times[n] || 0)));
    const made = call.count - once.count, timed = times.some(Boolean);
    if (!seconds || made <= 0) return [];
    const take = (part) => [timed ? duration(quantile(times, part)) : "", "number"];
    return [[[name], [count(made / seconds), "number"], take(0.5), take(0.99)]];
  });
  drawRows("calls", rows);
}

function drawCluster(members) {
  drawRows("cluster", members.map((each) => [
    [each.node_id], [each.address],
    [each.trouble ? `${each.state}: ${each.trouble}` : each.state,
     ["alive", "left"].includes(each.state) ? "" : "bad"],
    [each.role],
    [each.lag === null ? "" : each.lag ? duration(each.lag) : "0 s", "number"]]));
}

function drawSlow(queries) {
  at("slow").hidden = !queries.length;
  at("slow").querySelector("ol").replaceChildren(...queries.slice(0, 5).map((each) => {
    const item = make("li"), sorted = each.sort ? `, sorted by ${each.sort}` : "";
    item.append(make("strong", duration(each.seconds)), " ",
                make("span", `${moment(each.time)}, ${each.plan}`),
                make("pre", `${each.collection}.${each.call}(${each.query})${sorted}`));
    return item;
  }));
}

// --- collections and documents -------------------------------------------------------------------

function drawCollections(collections) {
  at("none").hidden = collections.length > 0;
  const rows = collections.map((each) => {
    const row = make("tr"), name = make("td"), open = make("button", each.name);
    open.type = "button";
    open.addEventListener("click", () => { location.hash = encodeURIComponent(each.name); });
    name.append(open);
    row.append(name, make("td", count(each.documents), "number"), make("td", each.consistency),
               make("td", each.indexes.map((index) => index.name).join(", ")));
    return row;
  });
  const body = at("collections").tBodies[0], held = document.activeElement?.textContent;
  const inside = body.contains(document.activeElement);
  body.replaceChildren(...rows);
  if (inside) [...body.querySelectorAll("button")].find((one) => one.textContent === held)?.focus();
  state.collections = collections;
}

function planned(plan) {
  const by = plan.index?.length ? `by the index ${plan.index.join(" and ")}` : "by looking at all documents";
  return `Found ${by}: ${count(plan.documents_examined)} documents and ${count(plan.keys_examined)} keys read` +
    (plan.why ? ` (${plan.why})` : "");
}

async function find() {
  const collection = state.collection, asked = state.asked = Symbol("the newest question");
  try {
    const values = {collection, filter: at("filter").value, sort: at("sort").value,
                    limit: PAGE, offset: state.offset};
    const found = await ask("documents", values);
    if (asked !== state.asked) return;
    at("wrong").textContent = "";
    at("plan").textContent = planned(found.plan);
    at("documents").replaceChildren(...found.documents.map((each) => {
      const item = make("li");
      item.append(make("strong", each.id), " ",
                  make("span", `version ${each.version}, ${moment(each.modified)}`),
                  make("pre", JSON.stringify(each.fields, null, 1)));
      return item;
    }));
    if (!found.documents.length) at("documents").append(make("li", "Nothing found."));
    at("back").disabled = state.offset === 0;
    at("on").disabled = !found.more;
  } catch (error) {
    if (asked === state.asked) at("wrong").textContent = error.message;
  }
}

function openNamed() {
  const name = decodeURIComponent(location.hash.slice(1));
  at("browser").hidden = !name;
  if (!name || name === state.collection) return;
  state.collection = name;
  state.offset = 0;
  at("name").textContent = name;
  at("filter").value = at("sort").value = "";
  const about = state.collections?.find((each) => each.name === name);
  at("schema").textContent = JSON.stringify({indexes: about?.indexes, schema: about?.schema}, null, 2);
  at("name").focus();
  find();
}

// --- the page ------------------------------------------------------------------------------------

async function look() {
  try {
    const listed = ask("collections").catch(() => null);  // a cluster without a majority has no answer
    const [stats, health, calls, slow, members] = await Promise.all(
      ["stats", "health", "calls", "slow-queries", "cluster"].map((path) => ask(path)));
    document.querySelector("main").hidden = false;
    at("entry").hidden = true;
    drawNow(stats);
    drawHealth(health);
    drawCalls(calls);
    drawSlow(slow);
    drawCluster(members);
    const collections = await listed;
    if (collections) drawCollections(collections);
    openNamed();
  } catch (error) {
    at("health").textContent = at("entry").hidden ? `No answer: ${error.message}` : "";
    at("health").className = "bad";
  }
  setTimeout(look, document.hidden ? 10000 : 2000);
}

at("entry").addEventListener("submit", (event) => {
  event.preventDefault();
  state.token = at("token").value;
  sessionStorage.setItem("token", state.token);
  look();
});
at("query").addEventListener("submit", (event) => {
  event.preventDefault();
  state.offset = 0;
  find();
});
at("back").addEventListener("click", () => { state.offset = Math.max(0, state.offset - PAGE); find(); });
at("on").addEventListener("click", () => { state.offset += PAGE; find(); });
addEventListener("hashchange", openNamed);
look();
