// The header: which database this is, and whether it is healthy.

import {get} from "./api.js";
import {byId, el, update} from "./dom.js";
import {known, uptime} from "./format.js";
import {badge} from "./parts.js";

/** Returns the database's `info` and its `health`, which is null if it does not respond. */
export async function getStatus() {
  const info = await get("info");
  const health = info.error ? null : await get("health").catch((error) => {
    info.error = error.message;
    return null;
  });
  if (!health) return {info, health};
  return {info, health: {ok: health.ok, checks: Object.entries(health.checks).map(checkOf)}};
}

function checkOf([name, text]) {
  const [, level = "error", details] = /^(?:(ok|warning)(?:: |$)|error$)?(.*)$/s.exec(text);
  return {name, level, details};
}

export function drawHeader({info, health}) {
  const isStopped = info.access === "files" && !info.limitation;
  const facts = [
    ["Location", info.location],
    ["Node", info.node],
    info.version ? ["Version", info.version] : ["Console version", info.console_version],
    ["Mode", info.access === "files" ? "read-only files" : info.mode],
    ["Uptime", isStopped ? "not running" : known(info.uptime, uptime, "unknown")],
  ];
  update(byId("database"), info.name);
  update(byId("facts"), facts.map(([name, value]) => value !== null &&
    el("div", {class: name === "Location" && "location"},
      el("dt", {}, name), el("dd", {title: value}, value))));
  if (!health) drawHealth("Unreachable", "error");
  else if (!health.ok) drawHealth("Unhealthy", "error");
  else if (health.checks.some(({name, level}) => level === "warning" && name !== "owner")) {
    drawHealth("Healthy, with warnings", "warning");
  } else if (isStopped) drawHealth("Stopped", "");
  else drawHealth("Healthy", "ok");
}

export function drawHealth(text, level) {
  update(byId("health"), badge(text, level));
}
