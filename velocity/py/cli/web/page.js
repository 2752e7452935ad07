// Renders the web UI from the JSON endpoints. User data is inserted only through textContent.
"use strict";

const PAGE_SIZE = 50;  // documents per page
const CHART_POINTS = 60;
const WINDOW = 30000;  // ms over which operation rates and percentiles are computed
const ALIASES = document.body.dataset.aliases.split(" ");  // old names, which the JSON also has
const byId = (id) => document.getElementById(id);
const state = {token: sessionStorage.getItem("token"), before: null, charts: {}, calls: [], offset: 0};

function make(name, text, className) {
  const element = document.createElement(name);
  if (text !== undefined) element.textContent = text;
  if (className) element.className = className;
  return element;
}

async function fetchJson(path, values = {}, ifDenied = undefined) {
  const headers = state.token ? {Authorization: `Bearer ${state.token}`} : {};
  const response = await fetch(`${path}?${new URLSearchParams(values)}`, {headers});
  const body = await response.json();
  if (response.status === 401) {
    byId("sign-in").hidden = false;
    document.querySelector("main").hidden = true;
    byId("token-error").textContent = state.token ? "Invalid token." : "";
    throw new Error("authentication required");
  }
  if (response.status === 403 && ifDenied !== undefined) return ifDenied;
  if (body.error) throw new Error(body.error);
  return body;
}

// --- overview ------------------------------------------------------------------------------------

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
    ["Writes/s", rate("writes"), count],
    reads ? ["Reads/s", rate("cache_hits") + rate("cache_misses"), count] : null,
    reads ? ["Cache hit ratio", 100 * now.cache_hit_ratio, (percent) => `${percent.toFixed(1)}%`] : null,
    ["Documents", now.documents, count],
    ["Memory", now.memory_usage, size],
    now.segments ? ["Disk", now.disk_usage, size] : null,
    now.segments ? ["Garbage ratio", 100 * now.garbage_ratio, (percent) => `${percent.toFixed(0)}%`] : null,
    now.lag ? ["Replica lag", now.lag, (lag) => `${lag.toFixed(2)} s`] : null,
  ].filter(Boolean);
}

function sparkline(values) {
  const max = Math.max(...values, 1e-9), SVG = "http://www.w3.org/2000/svg";
  const svg = document.createElementNS(SVG, "svg"), line = document.createElementNS(SVG, "polyline");
  svg.setAttribute("viewBox", `0 0 ${CHART_POINTS - 1} 20`);
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("aria-hidden", "true");
  const first = CHART_POINTS - values.length;
  line.setAttribute("points", values.map((value, n) => `${first + n},${19 - 18 * value / max}`).join(" "));
  svg.append(line);
  return svg;
}

function drawOverview(stats) {
  const time = performance.now(), {before} = state;
  const shown = tiles(stats, before && before.stats, before && (time - before.time) / 1000);
  byId("tiles").replaceChildren(...shown.map(([name, value, format]) => {
    const values = state.charts[name] ||= [];
    values.push(value);
    if (values.length > CHART_POINTS) values.shift();
    const tile = make("li");
    tile.append(make("span", name), make("strong", format(value)), sparkline(values));
    return tile;
  }));
  state.before = {stats, time};
}

function drawHealth(health) {
  const checks = Object.entries(health.checks).filter(([name]) => !ALIASES.includes(name));
  const warns = checks.some(([, text]) => text.startsWith("warning"));
  byId("health").textContent = !health.ok ? "Unhealthy" : warns ? "Healthy, with warnings" : "Healthy";
  byId("health").className = !health.ok ? "error" : warns ? "warning" : "healthy";
  byId("problems").replaceChildren(...checks.filter(([, text]) => text !== "ok").map(([name, text]) =>
    make("li", `${name}: ${text}`, text.startsWith("ok") ? "" : text.startsWith("warning") ? "warning" : "error")));
}

// --- operations, slow queries and the cluster ----------------------------------------------------

function duration(seconds) {
  const [factor, unit] = seconds < 1e-3 ? [1e6, "µs"] : seconds < 1 ? [1e3, "ms"] : [1, "s"];
  const shown = seconds * factor;
  return `${shown < 100 ? shown.toPrecision(2) : Math.round(shown)} ${unit}`;
}

const timestamp = (time) => `${time.$time.slice(0, 19).replace("T", " ")} UTC`;

// Returns the upper bound, in seconds, of the histogram bucket that contains a quantile (0 to 1).
// The bound of the first bucket is 256 ns, and it doubles with each bucket.
function quantile(times, fraction) {
  let left = fraction * times.reduce((sum, each) => sum + each, 0);
  const last = times.findIndex((each) => (left -= each) <= 0);
  return 256e-9 * 2 ** last;
}

function drawRows(section, rows) {
  byId(section).hidden = !rows.length;
  byId(section).querySelector("tbody").replaceChildren(...rows.map((cells) => {
    const row = make("tr");
    row.append(...cells.map(([text, className, colSpan]) =>
      Object.assign(make("td", text, className), colSpan && {colSpan})));
    return row;
  }));
}

function drawCalls(calls) {
  const time = performance.now(), samples = state.calls;
  samples.push({time, calls});
  while (samples.length > 2 && time - samples[0].time > WINDOW) samples.shift();
  const before = samples[0], seconds = (time - before.time) / 1000;
  const rows = Object.entries(calls).flatMap(([name, call]) => {
    const earlier = before.calls[name] || {count: 0, times: []};
    const times = call.times.map((each, n) => Math.max(0, each - (earlier.times[n] || 0)));
    const total = call.count - earlier.count, timed = times.some(Boolean);
    if (!seconds || total <= 0) return [];
    const latency = (fraction) => [timed ? duration(quantile(times, fraction)) : "", "number"];
    return [[[name], [count(total / seconds), "number"], latency(0.5), latency(0.99)]];
  });
  drawRows("calls", rows);
}

function drawCluster(members) {
  drawRows("cluster", members.map((each) => [
    [each.node_id], [each.address],
    [each.error ? `${each.state}: ${each.error}` : each.state,
     ["alive", "left"].includes(each.state) ? "" : "error"],
    [each.role],
    [each.lag === null ? "" : each.lag ? duration(each.lag) : "0 s", "number"]]));
}

function drawSlow(queries) {
  byId("slow").hidden = !queries.length;
  byId("slow").querySelector("ol").replaceChildren(...queries.slice(0, 5).map((each) => {
    const item = make("li"), sorted = each.sort ? `, sorted by ${each.sort}` : "";
    item.append(make("strong", duration(each.seconds)), " ",
                make("span", `${timestamp(each.time)}, ${each.plan}`),
                make("pre", `${each.collection}.${each.call}(${each.query})${sorted}`));
    return item;
  }));
}

// --- queues --------------------------------------------------------------------------------------

function age(seconds) {
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([each]) => seconds >= each) || [1, "s"];
  return `${(seconds / length).toFixed(1)} ${unit}`;
}

function drawQueues(queues) {
  drawRows("queues", queues.map((each) => each.error ? [[each.name], [each.error, "error", 6]] : [
    [each.name],
    ...[each.delayed, each.ready, each.held, each.done].map((jobs) => [count(jobs), "number"]),
    [count(each.dead), each.dead ? "number error" : "number"],
    [each.ready ? age(each.oldest_age) : "", "number"]]));
}

// --- collections and documents -------------------------------------------------------------------

function drawCollections(collections) {
  byId("no-collections").hidden = collections.length > 0;
  const rows = collections.map((each) => {
    const row = make("tr"), name = make("td"), open = make("button", each.name);
    open.type = "button";
    open.addEventListener("click", () => { location.hash = encodeURIComponent(each.name); });
    name.append(open);
    row.append(name, make("td", count(each.documents), "number"), make("td", each.consistency),
               make("td", each.indexes.map((index) => index.name).join(", ")));
    return row;
  });
  const body = byId("collections").tBodies[0], focused = document.activeElement?.textContent;
  const inside = body.contains(document.activeElement);
  body.replaceChildren(...rows);
  if (inside) [...body.querySelectorAll("button")].find((one) => one.textContent === focused)?.focus();
  state.collections = collections;
}

function describePlan(plan) {
  const method = plan.index?.length ? `Index scan on ${plan.index.join(" and ")}` :
    plan.plan === "id" ? "Id lookup" : "Full collection scan";
  return `${method}${plan.why ? ` (${plan.why})` : ""}. ` +
    `Documents examined: ${count(plan.documents_examined)}. Keys examined: ${count(plan.keys_examined)}.`;
}

async function find() {
  const collection = state.collection, request = state.latestRequest = Symbol();
  try {
    const values = {collection, filter: byId("filter").value, sort: byId("sort").value,
                    limit: PAGE_SIZE, offset: state.offset};
    const found = await fetchJson("documents", values);
    if (request !== state.latestRequest) return;
    byId("query-error").textContent = "";
    byId("plan").textContent = describePlan(found.plan);
    byId("documents").replaceChildren(...found.documents.map((each) => {
      const item = make("li");
      item.append(make("strong", each.id), " ",
                  make("span", `version ${each.version}, ${timestamp(each.modified)}`),
                  make("pre", JSON.stringify(each.fields, null, 1)));
      return item;
    }));
    if (!found.documents.length) byId("documents").append(make("li", "No matching documents."));
    byId("previous").disabled = state.offset === 0;
    byId("next").disabled = !found.more;
  } catch (error) {
    if (request === state.latestRequest) byId("query-error").textContent = error.message;
  }
}

function openCollection() {
  const name = decodeURIComponent(location.hash.slice(1));
  byId("browser").hidden = !name;
  if (!name || name === state.collection) return;
  state.collection = name;
  state.offset = 0;
  byId("name").textContent = name;
  byId("filter").value = byId("sort").value = "";
  const info = state.collections?.find((each) => each.name === name);
  byId("schema").textContent = JSON.stringify({indexes: info?.indexes, schema: info?.schema}, null, 2);
  byId("name").focus();
  find();
}

// --- refresh and event handlers ------------------------------------------------------------------

let refreshTimer;

async function refresh() {
  try {
    // These two fail in a cluster without a quorum.
    const listed = Promise.all(["collections", "queues"].map((path) => fetchJson(path).catch(() => null)));
    const [stats, health, calls, slow, members] = await Promise.all([
      // A role that is limited to collections may not read the statistics.
      fetchJson("stats", {}, null), fetchJson("health"), fetchJson("calls", {}, {}),
      fetchJson("slow-queries", {}, []), fetchJson("cluster")]);
    document.querySelector("main").hidden = false;
    byId("sign-in").hidden = true;
    if (stats) drawOverview(stats);
    drawHealth(health);
    drawCalls(calls);
    drawSlow(slow);
    drawCluster(members);
    const [collections, queues] = await listed;
    if (collections) drawCollections(collections);
    drawQueues(queues || []);
    openCollection();
  } catch (error) {
    byId("health").textContent = byId("sign-in").hidden ? `Refresh failed: ${error.message}` : "";
    byId("health").className = "error";
  }
  clearTimeout(refreshTimer);  // signing in refreshes too, and must not start a second loop
  refreshTimer = setTimeout(refresh, document.hidden ? 10000 : 2000);
}

byId("sign-in").addEventListener("submit", (event) => {
  event.preventDefault();
  state.token = byId("token").value;
  sessionStorage.setItem("token", state.token);
  refresh();
});
byId("query").addEventListener("submit", (event) => {
  event.preventDefault();
  state.offset = 0;
  find();
});
byId("previous").addEventListener("click", () => { state.offset = Math.max(0, state.offset - PAGE_SIZE); find(); });
byId("next").addEventListener("click", () => { state.offset += PAGE_SIZE; find(); });
addEventListener("hashchange", openCollection);
refresh();
