// The cluster view: the nodes and their lag, or the shards of a MongoDB database.

import {getExact, getIfAllowed} from "./api.js";
import {Chart} from "./chart.js";
import {el, update} from "./dom.js";
import {count, duration, known} from "./format.js";
import {plain} from "./json.js";
import {badge, card, empty, heading, loading, notice, table, tiles} from "./parts.js";
import {getHistory, rangeChoices} from "./ranges.js";
import * as scales from "./scales.js";
import {inspect, preview} from "./values.js";

const STATES = {alive: "ok", suspect: "warning", dead: "error", left: ""};

export class Cluster {
  #top = el("div", {class: "stack"}, heading("Cluster"), loading());
  #lag = new Chart(
    {title: "Replication lag", unit: "behind the leader", scale: scales.linear, format: duration});
  #alive = new Chart({title: "Nodes", unit: "count", scale: scales.integers, format: count});
  element = el("div", {class: "stack"}, this.#top,
    el("div", {class: "charts"}, this.#lag.element, this.#alive.element));

  async refresh(parameters, {info, health}, isCurrent) {
    const [members, stats, history] = await Promise.all([
      info.error ? [] : getMembers(), info.error ? null : getIfAllowed("stats"),
      info.node === null ? null : getHistory(parameters)]);
    if (!isCurrent()) return;
    const problems = (health?.checks ?? []).filter(({name, level}) =>
      ["cluster", "replica"].includes(name) && level !== "ok");
    update(this.#top,
      heading("Cluster", rangeChoices("cluster", parameters, history)),
      problems.map(({level, details}) => details && notice(level, details)),
      members.length ? nodes(members, info, stats) : !info.error && withoutNodes(info, stats));
    const shown = history ?? {points: []};
    const lags = (point) => new Map(point.lags ?? []);
    const names = new Set(shown.points.flatMap((point) => [...lags(point).keys()]));
    this.#lag.show(shown, [...names].sort().map((name) => [name, (each) => lags(each).get(name)]));
    this.#alive.show(shown, [
      ["Alive", (point) => point.nodes_alive], ["Unreachable", (point) => point.nodes_down]]);
  }
}

const getMembers = async () => (await getExact("cluster")).map((json) =>
  ({...plain(json), metadata: inspect(json.get("metadata"))}));

function nodes(members, info, stats) {
  const present = members.filter(({state}) => state !== "left");
  const alive = present.filter(({state}) => state === "alive");
  const voters = present.filter(({role}) => role !== "learner");
  const leader = present.find(({role}) => role === "leader");
  const rows = members.map((each) => [
    [el("strong", {}, each.node_id), " ", each.node_id === info.node && badge("this node")],
    [badge(each.state, STATES[each.state]), " ", el("span", {class: "muted"}, each.error)],
    each === leader ? badge("leader", "accent") : each.role,
    el("code", {}, each.address),
    known(each.lag, duration, "–"),
    each.metadata.entries.map(([name, value]) =>
      [badge([name, "=", typeof value === "string" ? value : preview(inspect(value))]), " "])]);
  return [
    tiles([
      ["Nodes alive", `${alive.length} of ${present.length}`, `as seen by ${info.node}`],
      ["Leader", leader?.node_id ?? "None", leader?.address ?? "writes need a leader"],
      ["Voters", count(voters.length), `a majority is ${Math.floor(voters.length / 2) + 1}`],
      ["Raft term", known(stats?.term, count), "increases with each election"],
    ]),
    card(["Nodes ", el("span", {class: "muted"}, "only the leader knows the lag of other nodes")],
      table("Nodes", ["Node", "State", "Role", "Address", "#Lag", "Metadata"], rows)),
  ];
}

function withoutNodes(info, stats) {
  if (stats?.shard_documents) {
    return card("Shards", table("Shards", ["Shard", "#Documents"],
      Object.entries(stats.shard_documents).map(([name, total]) => [name, count(total)])));
  }
  return el("div", {class: "card"}, info.access === "files"
    ? empty("No node is connected", "The console is reading the files of a data directory.")
    : empty("This database is not a cluster node", "To replicate a database, start its nodes with ",
      el("code", {}, "velocity serve --node-id"), "."));
}
