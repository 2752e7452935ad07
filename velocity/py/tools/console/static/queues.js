// The queues view: the number of jobs in each state.

import {link} from "./address.js";
import {get} from "./api.js";
import {el, svg, update} from "./dom.js";
import {count, counted, duration} from "./format.js";
import {badge, card, empty, heading, loading, table, tiles} from "./parts.js";

export const STATES = [
  ["delayed", "Delayed", "not due yet"], ["ready", "Ready", "waiting for a worker"],
  ["held", "Held", "claimed by a worker"], ["done", "Done", "finished and kept"],
  ["dead", "Dead", "failed for good"],
];
export const COLUMNS = [...STATES.map(([, title]) => `#${title}`), "#Oldest ready"];

export class Queues {
  element = el("div", {class: "stack"}, heading("Queues"), loading());

  async refresh(parameters, status, isCurrent) {
    const queues = await get("queues");
    if (!isCurrent()) return;
    const total = (state) => queues.reduce((sum, queue) => sum + (queue[state] ?? 0), 0);
    update(this.element, heading("Queues"), queues.length ? [
      tiles(STATES.map(([state, title, remark]) =>
        [el("span", {class: `key ${state}`}, title), count(total(state)), remark])),
      card("Jobs by queue", table("Queues", ["Queue", ...COLUMNS, "Share"], queues.map(row))),
    ] : el("div", {class: "card"},
      empty("No job queues", "Create one with ", el("code", {}, 'db.queue("name")'), ".")));
  }
}

function row(queue) {
  const href = queue.error ? link("data", {collection: queue.name})
    : link("queue", {queue: queue.name});
  const name = el("a", {href}, queue.name);
  if (queue.error) return [name, el("span", {class: "error"}, queue.error)];
  const paused = queue.paused ? "Paused"
    : queue.paused_topics && `${counted(queue.paused_topics.length, "topic")} paused`;
  return [[name, paused && [" ", badge(paused, "warning")]], ...figures(queue), shares(queue)];
}

/** Returns the cells of COLUMNS for a queue or a topic. */
export const figures = (jobs) => [
  ...STATES.map(([state]) =>
    el("span", {class: state === "dead" && jobs.dead > 0 && "error"}, count(jobs[state]))),
  jobs.ready ? duration(jobs.oldest_age) : "–"];

function shares(queue) {
  let end = 0;
  const parts = STATES.map(([state]) =>
    svg("rect", {class: state, x: (end += queue[state]) - queue[state], width: queue[state],
      height: 1}));
  return svg("svg", {
    class: "shares", viewBox: `0 0 ${end || 1} 1`, preserveAspectRatio: "none",
    "aria-hidden": "true",
  }, parts);
}
