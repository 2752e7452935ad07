// The jobs of one state, and the details of one job.

import {Actions, button} from "./actions.js";
import {link} from "./address.js";
import {el} from "./dom.js";
import {count, duration, known, moment, uptime} from "./format.js";
import {badge, card, choices, empty, facts, pages, table} from "./parts.js";
import {STATES} from "./queues.js";
import {clipped, indented, label, oneLine} from "./values.js";

// The time that matters most in each state.
const TIMES = {
  delayed: ["Due", "due"], ready: ["Ready", "due"], held: ["Started", "started"],
  done: ["Finished", "finished"], dead: ["Failed", "finished"],
};
const VERBS = {retry: "Retry", cancel: "Cancel"};

const dateOf = (time) => new Date(time.$time);
const actionsIn = (state) => ({dead: ["retry", "cancel"], done: []})[state] ?? ["cancel"];
const attempts = (job) =>
  known(job.attempts, count, "0") + known(job.max_attempts, (most) => ` of ${count(most)}`, "");

export function relativeTime(time) {
  const seconds = (dateOf(time) - Date.now()) / 1000, length = uptime(Math.abs(seconds));
  return el("time", {datetime: time.$time, title: String(dateOf(time))},
    Math.abs(seconds) < 1 ? "now" : seconds > 0 ? `in ${length}` : `${length} ago`,
    " ", el("span", {class: "muted"}, moment(dateOf(time))));
}

function runTime({state, started, finished}) {
  const end = state === "held" ? Date.now() : finished && dateOf(finished);
  return started && end && duration(Math.max(0, end - dateOf(started)) / 1000);
}

const marks = (job) => [
  job.blocked && badge("Waiting for its key"), job.cancelled && badge("Cancelled", "warning")];

export function jobList(parameters, summary, {jobs, next}) {
  const {state, after} = parameters, [title, time] = TIMES[state];
  const to = (changes) => link("queue", {...parameters, ...changes});
  const actions = summary.read_only || !jobs.length ? [] : actionsIn(state);
  const all = {state, topic: summary.topic ?? undefined, limit: summary[state] || jobs.length};
  const columns = [
    ["Job", (job) => el("div", {class: "job"},
      actions.length > 0 && Actions.checkbox("ids", job.id),
      el("div", {}, el("a", {href: to({job: job.id})}, label(job.task || job.id)), " ", marks(job),
        el("code", {class: "muted"},
          job.task ? job.arguments : known(job.previews.body, oneLine)),
        job.error && el("p", {class: "error"}, known(job.previews.error, oneLine, job.error))))],
    ["Topic", (job) => !summary.topic && known(job.topic, clipped)],
    ["Key", (job) => known(job.key, clipped)],
    ["#Priority", (job) => jobs.some((each) => each.priority) && known(job.priority, count)],
    ["#Attempts", attempts],
    [title, (job) => known(job[time], relativeTime)],
    ["#Run time", runTime],
    ["Worker", (job) => known(job.worker, clipped)],
  ].filter(([, cell]) => jobs.some(cell));
  const tabs = STATES.map(([each, text]) => [
    [text, " ", badge(count(summary[each]), each === "dead" && summary.dead ? "error" : "")],
    to({state: each, after: ""}), each === state]);
  return el("section", {class: "card", id: "jobs"}, choices("Job states", tabs, "tabs"),
    el("div", {class: "toolbar"},
      el("form", {role: "search"}, el("input", {
        name: "job", type: "search", placeholder: "Find a job by id", "aria-label": "Job id"})),
      el("div", {class: "controls"},
        actions.length > 0 && Actions.selectAll("ids"),
        actions.map((action) => button(`${VERBS[action]} selected`, action, {state}, "ids")),
        actions.map((action) => button(`${VERBS[action]} all ${count(all.limit)}`, action, all)),
        pages("Pages of jobs", after, next, (cursor) => to({after: cursor})))),
    jobs.length
      ? table("Jobs", columns.map(([name]) => name),
        jobs.map((job) => columns.map(([, cell]) => cell(job))))
      : empty(`No ${after ? "more " : ""}${state} jobs`,
        state === "done" && !after && "Done jobs are removed at once unless keep is set."));
}

export function jobDetails(job, canChange) {
  const {state, previews} = job;
  const due = {delayed: "Due", ready: "Ready", held: "Lease ends"}[state];
  const texts = [
    ["Error", known(previews.error, indented, job.error)], ["Traceback", job.traceback],
    ["Arguments", job.arguments], ["Result", known(previews.result, indented)],
    ["Body", indented(previews.body ?? "null")]];
  return [
    el("section", {class: "card", id: "job"},
      el("div", {class: "toolbar"},
        el("h3", {class: `key ${state}`}, STATES.find(([each]) => each === state)[1], " ",
          marks(job)),
        el("div", {class: "controls"}, canChange && actionsIn(state).map((action) =>
          button(`${VERBS[action]} job`, action, {state, ids: [job.id]})))),
      facts([
        ["Task", known(job.task, label)], ["Topic", known(job.topic, label)],
        ["Key", known(job.key, label)], ["Priority", known(job.priority, count)],
        ["Attempts", attempts(job)], ["Worker", job.worker], ["Run time", runTime(job)],
        ...[["Created", job.created], ["Started", job.started], [due, due && job.due],
          ["Finished", job.finished]].map(([name, time]) => [name, known(time, relativeTime)])])),
    texts.map(([title, text]) => Boolean(text) && card(title, el("pre", {}, text)))];
}
