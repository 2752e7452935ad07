// The view of one queue or topic: its charts, topics, jobs, schedules and settings, or one job.

import {Actions, button} from "./actions.js";
import {link} from "./address.js";
import {get} from "./api.js";
import {Chart} from "./chart.js";
import {el, update} from "./dom.js";
import {compact, count, duration, known, rate, sentence} from "./format.js";
import {jobDetails, jobList, relativeTime} from "./jobs.js";
import {badge, card, facts, failure, heading, loading, notice, pages, table} from "./parts.js";
import {COLUMNS, STATES, figures} from "./queues.js";
import {rangeChoices, rangeOf} from "./ranges.js";
import * as scales from "./scales.js";
import {clipped, label, oneLine} from "./values.js";

// Each series is [a key of the history's points, its label, its color].
const CHARTS = [
  {title: "Depth", unit: "jobs", scale: scales.integers, format: count, tick: compact,
    series: STATES.filter(([state]) => state !== "done").map(([key, text]) => [key, text, key])},
  {title: "Age", unit: "of the oldest ready job", scale: scales.seconds, format: duration,
    series: [["oldest_age", "Age", "ready"]]},
  {title: "Throughput", unit: "attempts per second", scale: scales.linear, format: rate,
    tick: compact, series: [["completed", "Completed", "done"], ["failed", "Failed", "dead"]]},
];
const COUNTED_SETTINGS = ["max_attempts", "key_limit"];  // the others are seconds

export class Queue {
  #parameters = {};
  #state = null;  // of the listed jobs. Unless one is chosen, it is the first that had jobs.
  #top = el("div", {class: "stack"}, loading());
  #charts = CHARTS.map((options) => new Chart(options));
  #content = el("div", {class: "stack"});
  element = el("div", {class: "stack queue", onsubmit: (event) => this.#find(event)}, this.#top,
    el("div", {class: "charts"}, this.#charts.map((chart) => chart.element)), this.#content);
  #actions = new Actions(this.element);

  async refresh(parameters, status, isCurrent) {
    const {queue = "", topic = "", job, after = "", topics = ""} = parameters;
    const read = (path, more) => get(path, {queue, topic, ...more});
    const isSame = ["queue", "topic"].every((name) => parameters[name] === this.#parameters[name]);
    let controls, content, history = {points: []}, state = parameters.state;
    try {
      const summary = await read("queue", {after: topics});
      if (job) {
        content = jobDetails(await read("queue/job", {id: job}), !summary.read_only);
      } else {
        state ||= (isSame && this.#state) ||
          (["ready", "held", "dead", "delayed", "done"].find((each) => summary[each]) ?? "ready");
        let page, recurring;
        [history, page, recurring] = await Promise.all([
          read("queue/history", {range: rangeOf(parameters)}), read("queue/jobs", {state, after}),
          read("queue/schedules")]);
        controls = [pausing(summary), rangeChoices("queue", parameters, history)];
        content = [
          el("p", {class: "muted"}, remark(history)), topicList(parameters, summary),
          jobList({...parameters, state}, summary, page), schedules(recurring),
          settings(summary.settings),
          summary.read_only && notice("info", sentence(summary.read_only))];
      }
    } catch (error) {
      if (error.isTransient ?? true) throw error;
      content = failure(error);
    }
    if (!isCurrent()) return;
    [this.#parameters, this.#state] = [parameters, state];
    update(this.#top, heading(trail(parameters), controls));
    this.#charts.forEach((chart, at) => chart.show(history,
      CHARTS[at].series.map(([key, text, color]) => [text, (point) => point[key], color])));
    update(this.#content, content);
    this.#actions.show(parameters);
  }

  #find(event) {
    event.preventDefault();
    location.hash = link("queue", {...this.#parameters, job: event.target.elements.job.value});
  }
}

function trail({job, ...parameters}) {
  const {queue = "", topic, range} = parameters;
  const steps = [
    ["Queues", link("queues")], [label(queue), link("queue", topic ? {queue, range} : parameters)],
    topic && [label(topic), link("queue", parameters)], job && [label(job)]].filter(Boolean);
  return steps.map(([text, href], at) => at === steps.length - 1
    ? text : [el("a", {href}, text), el("span", {class: "muted"}, " / ")]);
}

function pausing({topic, paused, queue_paused: isWhole, read_only: readOnly}) {
  const scope = topic && !isWhole ? "topic" : "queue";
  return el("div", {class: "controls"},
    el("span", {}, paused && badge(isWhole ? "Queue paused" : "Topic paused", "warning")),
    !readOnly && button(`${paused ? "Resume" : "Pause"} ${scope}`, paused ? "resume" : "pause",
      scope === "topic" ? {topics: [topic]} : {}));
}

function remark({points}) {
  if (points.length < 3) return "Recording has started. The charts fill in from now on.";
  if (points.some((point) => point.estimated)) return "Part of the throughput is an estimate.";
  return !("completed" in points.at(-1)) &&
    "The throughput is unknown, because the change stream could not be read.";
}

function topicList(parameters, {topics, next, queue_paused: isWhole, read_only: readOnly}) {
  const {queue, range} = parameters, canChange = !readOnly && !isWhole;
  const rows = topics.map((each) => [
    el("div", {class: "topic"}, canChange && Actions.checkbox("topics", each.topic),
      el("a", {href: link("queue", {queue, topic: each.topic, range})}, clipped(each.topic)),
      each.paused && badge("Paused", "warning")),
    ...figures(each),
    ...[each.completed, each.failed].map((value) =>
      (each.estimated ? "≈ " : "") + known(value, rate, "–"))]);
  return el("section", {class: "card", id: "topics", hidden: !rows.length && !parameters.topics},
    el("div", {class: "toolbar"}, el("h3", {}, "Topics"), el("div", {class: "controls"},
      canChange && [
        Actions.selectAll("topics"), button("Pause selected", "pause", {}, "topics"),
        button("Resume selected", "resume", {}, "topics")],
      pages("Pages of topics", parameters.topics, next,
        (after) => link("queue", {...parameters, topics: after})))),
    table("Topics", ["Topic", ...COLUMNS, "#Completed/s", "#Failed/s"], rows));
}

function schedules({schedules: shown, count: total}) {
  const rows = shown.map((each) => [
    [clipped(each.name), each.error && el("p", {class: "error wrapped"}, each.error)],
    clipped(each.topic),
    [el("span", {class: "period"}, each.cron ? [el("code", {}, each.cron), ` ${each.timezone}`]
      : known(each.every, (seconds) => `every ${duration(seconds)}`)),
    !each.overlap && ", without overlap"],
    relativeTime(each.due),
    el("code", {class: "wrapped"}, known(each.previews.body, oneLine))]);
  const part = total > rows.length && `the first ${rows.length} of ${count(total)}`;
  return total > 0 && card(["Schedules ", el("span", {class: "muted"}, part)],
    table("Schedules", ["Name", "Topic", "Repeats", "Next job", "Body"], rows));
}

function settings(stored) {
  const shown = Object.entries(stored).map(([name, value]) =>
    [name, known(value, COUNTED_SETTINGS.includes(name) ? count : duration, "no limit")]);
  return card("Stored settings", shown.length ? facts(shown)
    : el("p", {class: "facts muted"}, "None. Each worker uses its own arguments or the defaults."));
}
