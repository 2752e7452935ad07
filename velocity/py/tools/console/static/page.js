// The entry point: signs in, shows the view in the address bar, and keeps it up to date.

import {current} from "./address.js";
import {RequestError, hasToken, setToken} from "./api.js";
import {Cluster} from "./cluster.js";
import {Data} from "./data.js";
import {byId, update} from "./dom.js";
import {sentence} from "./format.js";
import {drawHeader, drawHealth, getStatus} from "./header.js";
import {Overview} from "./overview.js";
import {loading, notice} from "./parts.js";
import {Queue} from "./queue.js";
import {Queues} from "./queues.js";

const INTERVAL = 2000, INTERVAL_MAX = 30000;  // ms between refreshes
const REST = 4;  // after a slow refresh, the pause is this many times as long
const VIEWS = {overview: Overview, data: Data, queues: Queues, queue: Queue, cluster: Cluster};

let view = null;
let status = null;
let latest = 0;  // the number of the latest refresh. Earlier ones discard their responses.
let timer;
let lastQuery = "#/data";  // the address to which the other views return

function open(name) {
  if (name === "data") lastQuery = location.hash;
  document.querySelector("[data-view=data]").href = name === "data" ? "#/data" : lastQuery;
  for (const link of byId("views").children) {
    link.ariaCurrent = link.dataset.view === (name === "queue" ? "queues" : name) ? "page" : null;
    if (link.ariaCurrent) document.title = `${link.text} · ${status.info.name} · VelocityDB`;
  }
  byId("views").hidden = byId("view").hidden = false;
  byId("sign-in").hidden = true;
  if (view instanceof VIEWS[name]) return;
  view = new VIEWS[name]();
  byId("view").replaceChildren(view.element);
}

/** Moves the token of the printed URL out of the address bar and the tab's history. */
function takeToken() {
  const [, token] = /^#token=(\w+)$/.exec(location.hash) ?? [];
  if (!token) return;
  setToken(token);
  history.replaceState(null, "", location.pathname);
}

function askForToken() {
  byId("views").hidden = byId("view").hidden = true;
  byId("sign-in").hidden = false;
  update(byId("token-error"), hasToken() && "Invalid token.");
  byId("token").focus();
  status = null;
}

/** After a navigation, the last status is used, so that the new view appears at once. */
async function refresh(hasNavigated = false) {
  const number = ++latest, isCurrent = () => number === latest, began = performance.now();
  let problem = null;
  clearTimeout(timer);
  try {
    if (!hasNavigated || !status) status = await getStatus();
    if (!isCurrent()) return;
    const {view: name, parameters} = current();
    drawHeader(status);
    open(Object.hasOwn(VIEWS, name) ? name : "overview");
    await view.refresh(parameters, status, isCurrent);
  } catch (error) {
    if (!isCurrent()) return;
    if (error.status === 401) return askForToken();
    if (error.status === 0) drawHealth("Disconnected", "error");
    if (!(error instanceof RequestError)) reportError(error);
    problem = error.message;
  }
  if (!isCurrent()) return;
  problem ??= status.info.error;
  update(byId("outage"), problem && notice("error",
    `${sentence(problem)} The data below may be out of date. Retrying…`));
  const pause = Math.max(INTERVAL, problem ? 0 : REST * (performance.now() - began));
  if (!document.hidden) timer = setTimeout(refresh, Math.min(pause, INTERVAL_MAX));
}

byId("sign-in").addEventListener("submit", async (event) => {
  event.preventDefault();
  setToken(byId("token").value.trim());
  await refresh();
  byId("view").focus();
});
byId("skip").addEventListener("click", () => byId("view").focus());
document.addEventListener("visibilitychange", () => document.hidden || refresh());
addEventListener("refresh", () => refresh());
addEventListener("hashchange", async () => {
  takeToken();
  document.querySelector("dialog")?.close();
  await refresh(true);
  // The link that was followed may be gone, and the keyboard must not start again from the top.
  if (document.activeElement === document.body) byId("view").focus({preventScroll: true});
});
byId("view").append(loading());
takeToken();
refresh();
