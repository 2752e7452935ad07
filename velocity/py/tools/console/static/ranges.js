// The periods for which the server keeps a history.

import {link} from "./address.js";
import {getIfAllowed} from "./api.js";
import {el} from "./dom.js";
import {moment} from "./format.js";
import {choices} from "./parts.js";

const RANGES = {"5m": "5 min", "1h": "1 hour", "6h": "6 hours", "24h": "24 hours"};

export const rangeOf = ({range}) => Object.hasOwn(RANGES, range) ? range : "5m";

/** Returns the links to the ranges, and the start of a history that does not fill its range. */
export function rangeChoices(view, parameters, history) {
  const first = history?.points[0];
  return first && [
    el("span", {class: "muted"}, first.gap && `Since ${moment(new Date(1000 * first.time))}`),
    choices("Time range", Object.entries(RANGES).map(([range, text]) =>
      [text, link(view, {...parameters, range}), range === rangeOf(parameters)])),
  ];
}

/** Returns null if the role may not read the history. */
export const getHistory = (parameters) => getIfAllowed("history", {range: rangeOf(parameters)});
