// The overview: current figures, charts, operations, health checks and slow queries.

import {link} from "./address.js";
import {getIfAllowed} from "./api.js";
import {Chart} from "./chart.js";
import {el, update} from "./dom.js";
import {
  compact, count, counted, duration, known, moment, percent, rate, sentence, size,
} from "./format.js";
import {badge, card, empty, heading, loading, notice, table, tiles} from "./parts.js";
import {getHistory, rangeChoices} from "./ranges.js";
import * as scales from "./scales.js";

const SLOW_QUERIES = 10;
const RATE = {scale: scales.linear, format: rate, tick: compact};
const SIZE = {unit: "bytes", scale: scales.bytes, format: size};
const COUNT = {scale: scales.integers, format: count, tick: compact};
// The keys of `series` are those of the history's points.
const CHARTS = [
  {title: "Throughput", unit: "operations per second", ...RATE,
    series: {reads: "Reads", writes: "Writes", queries: "Queries"}},
  {title: "Latency", unit: "p99, logarithmic scale", scale: scales.logarithmic, format: duration,
    series: {reads_p99: "Reads", writes_p99: "Writes", queries_p99: "Queries", syncs_p99: "fsync"}},
  {title: "Changes", unit: "documents per second", ...RATE,
    series: {written: "Written or deleted", expired: "Expired"}},
  {title: "Write batches", unit: "per second", ...RATE, series: {batches: "Batches"}},
  {title: "Documents", unit: "in all collections", ...COUNT, series: {documents: "Documents"}},
  {title: "Memory", ...SIZE, series: {memory_usage: "Total", index_memory: "Indexes"}},
  {title: "Disk", ...SIZE, series: {disk_usage: "Used", garbage_bytes: "Reclaimable"}},
  {title: "Cache", unit: "reads served from memory", scale: scales.fractions, format: percent,
    series: {hit_ratio: "Hit ratio"}},
  {title: "Clients", unit: "connections", ...COUNT, series: {clients: "Connections"}},
];
const CHECKS = {
  log: "Syncs of the write-ahead log", disk: "Free space and write errors",
  compaction: "Reclaiming space in the log", expiry: "Removal of expired documents",
  recovery: "Recovery at startup", clock: "The system clock", replica: "Checksums of this replica",
  replica_lag: "Lag behind the owner", memory: "The max_memory limit",
  certificate: "Expiry of the TLS certificates", owner: "Another process has the database open",
  tls: "Use of the TLS relay",
};
const LEVELS = {ok: "OK", warning: "Warning", error: "Failed"};

export class Overview {
  #top = el("div", {class: "stack"}, heading("Overview"), loading());
  #charts = CHARTS.map((options) => new Chart(options));
  #details = el("div", {class: "stack"});
  #counters = el("div");
  #disclosure = el("details", {class: "card", hidden: true},
    el("summary", {}, "All counters"), this.#counters);
  element = el("div", {class: "stack"}, this.#top,
    el("div", {class: "charts"}, this.#charts.map((chart) => chart.element)),
    this.#details, this.#disclosure);

  async refresh(parameters, {info, health}, isCurrent) {
    const live = (path) => info.error ? null : getIfAllowed(path);
    const [history, slow, stats] = await Promise.all([
      getHistory(parameters), live("slow-queries"), live("stats")]);
    if (!isCurrent()) return;
    update(this.#top,
      heading("Overview", rangeChoices("overview", parameters, history)),
      !info.error && limitation(info, stats),
      stats && history && figures(stats, history.operations, info));
    this.#charts.forEach((chart, at) => chart.show(history ?? {points: []},
      Object.entries(CHARTS[at].series).map(([key, label]) => [label, (point) => point[key]])));
    const isMeasured = stats && history && ["process", "client"].includes(info.access);
    update(this.#details,
      el("div", {class: "columns"},
        isMeasured && operations(history.operations), health && checks(health)),
      isMeasured && slow && slowQueries(slow));
    this.#disclosure.hidden = !stats;
    if (stats) update(this.#counters, counters(stats));
  }
}

function limitation({access, limitation}, stats) {
  if (!stats) return notice("info", "Statistics require a role on the entire database.");
  if (access === "storage") {
    return notice("info", "This backend does not report throughput, latency or memory.");
  }
  return access === "files" && notice("info", "The console is reading the files. ",
    sentence(limitation ?? "no process has the directory open"));
}

function figures(stats, recent, {access}) {
  const calls = recent.filter(({name}) => name !== "sync");
  const total = calls.length ? calls.reduce((sum, each) => sum + each.rate, 0) : null;
  const reads = stats.cache_hits || stats.cache_misses;
  return tiles([
    ["Operations per second", known(total, rate), "in the last 10 seconds"],
    ["Documents", known(stats.documents, count), `in ${counted(stats.collections, "collection")}`],
    ["Memory", known(stats.memory_usage, size),
      known(stats.index_memory, (bytes) => `${size(bytes)} in indexes`)],
    ["Disk", stats.disk_usage ? size(stats.disk_usage) : null,
      known(stats.garbage_ratio, (ratio) => `${percent(ratio)} reclaimable`)],
    ["Cache hit ratio", reads ? percent(stats.cache_hit_ratio) : null, "since the start"],
    ["Clients", known(stats.clients, count),
      access === "client" ? "including this console" : "connections"],
  ]);
}

function operations(recent) {
  const rows = recent.filter((each) => each.count).map((each) => [
    el("code", {}, each.name), rate(each.rate), known(each.p50, duration, "–"),
    known(each.p99, duration, "–"), count(each.count)]);
  return card(["Operations ", el("span", {class: "muted"}, "in the last 10 seconds")], rows.length
    ? table("Operations", ["Operation", "#ops/s", "#p50", "#p99", "#Total"], rows)
    : empty("No operations yet", "Rates and latencies appear when the database is used."));
}

function checks({checks}) {
  return card("Health checks", table("Health checks", ["Check", "Status", "Details"],
    checks.map(({name, level, details}) =>
      [el("code", {}, name), badge(LEVELS[level], level),
        details || el("span", {class: "muted"}, CHECKS[name])])));
}

function slowQueries(queries) {
  const rows = queries.slice(0, SLOW_QUERIES).map((each) => [
    el("time", {}, moment(new Date(each.time.$time))), duration(each.seconds),
    el("a", {href: link("data", {collection: each.collection})}, each.collection),
    el("code", {class: "wrapped"}, `${each.call}(${each.query})`,
      each.sort && ` sorted by ${each.sort}`),
    each.plan]);
  return card("Slow queries", rows.length
    ? table("Slow queries", ["Time", "#Duration", "Collection", "Query", "Plan"], rows)
    : empty("No slow queries", "Queries that exceed the slow_query setting are listed here."));
}

function counters(stats) {
  const shown = Object.entries(stats).filter(([, value]) =>
    ["number", "bigint"].includes(typeof value));
  return el("dl", {class: "counters"}, shown.map(([name, value]) => el("div", {},
    el("dt", {}, el("code", {}, name)), el("dd", {}, value.toLocaleString("en")))));
}
