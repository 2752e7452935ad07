// The building blocks that the views share.

import {el} from "./dom.js";

export const card = (title, ...content) =>
  el("section", {class: "card"}, el("h3", {}, title), content);

export const badge = (text, level = "") => el("span", {class: `badge ${level}`}, text);

export const empty = (title, ...advice) =>
  el("div", {class: "empty"}, el("strong", {}, title), el("p", {}, advice));

export const loading = () => el("p", {class: "empty loading"}, "Loading…");

export const notice = (level, ...text) => el("p", {class: `notice ${level}`}, text);

export const failure = (error) => el("p", {class: "notice error", role: "alert"}, error.message);

export const heading = (title, ...controls) =>
  el("div", {class: "heading"}, el("h2", {}, title), controls);

/** Each tile is [label, value, remark]. Those whose value is null are left out. */
export const tiles = (all) => el("dl", {class: "tiles"}, all.map(([label, value, remark]) =>
  value !== null && el("div", {class: "card"},
    el("dt", {}, label), el("dd", {}, value), el("dd", {class: "muted"}, remark))));

/** Links of which one is current. Each is [label, address, isCurrent]. */
export const choices = (label, links, kind = "segments") =>
  el("nav", {class: kind, "aria-label": label}, links.map(([text, href, isCurrent]) =>
    el("a", {href, "aria-current": isCurrent && "true"}, text)));

/** Links to the first page and the next one. `to` gives the address of a cursor. */
export const pages = (label, current, next, to) => Boolean(current || next) &&
  choices(label, [current && ["First", to("")], next && ["Next", to(next)]].filter(Boolean));

/** Each fact is [label, value]. Those without a value are left out. */
export const facts = (all) => el("dl", {class: "facts"}, all.map(([label, value]) =>
  Boolean(value) && el("div", {}, el("dt", {}, label), el("dd", {}, value))));

/** A region that can be scrolled by keyboard. */
export const scrolling = (label, content) =>
  el("div", {class: "scrolling", role: "group", "aria-label": label, tabindex: 0}, content);

/** A column whose title starts with # holds numbers. The last cell of a short row fills it. */
export function table(label, columns, rows) {
  const kind = (at) => columns[at].startsWith("#") && "number";
  const cell = (content, at, row) => at === row.length - 1 && row.length < columns.length
    ? el("td", {colspan: columns.length - at}, content)
    : el("td", {class: kind(at)}, content);
  return scrolling(label, el("table", {"aria-label": label},
    el("thead", {}, el("tr", {}, columns.map((title, at) =>
      el("th", {scope: "col", class: kind(at)}, title.replace(/^#/, ""))))),
    el("tbody", {}, rows.map((row) => el("tr", {}, row.map(cell))))));
}
