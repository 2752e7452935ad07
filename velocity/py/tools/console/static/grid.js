// Documents as a table, with a column for each top-level field, and a dialog for one document.

import {el} from "./dom.js";
import {count} from "./format.js";
import {stringify} from "./json.js";
import {notice, scrolling} from "./parts.js";
import {tree} from "./tree.js";
import {inspect, label, preview, shortened} from "./values.js";

const COLUMNS_MAX = 60;
const NAME_MAX = 80;  // characters of a column's title
const SORTABLE = /^[^-$.,\s]([^.,]*[^.,\s])?$/;  // other names mean something else in a sort

/** `sortLink` returns the address of the same query with another sort. */
export function grid(documents, sort, sortLink) {
  const rows = documents.map(({fields}) => new Map(fields.entries));
  const all = [...new Set(rows.flatMap((row) => [...row.keys()]))];
  const names = all.slice(0, COLUMNS_MAX);
  const cells = rows.map((row) => names.map((name) => row.has(name) && inspect(row.get(name))));
  const kinds = names.map((_, at) => cells.every((row) =>
    !row[at] || ["integer", "float", "decimal", "null"].includes(row[at].type)) && "number");
  const header = (kind, order, ...content) =>
    el("th", {scope: "col", class: kind, "aria-sort": order}, content);
  const text = (name) => shortened(label(name), NAME_MAX);
  const sorting = (name, kind) => {
    const order = sort === name ? "ascending" : sort === `-${name}` ? "descending" : null;
    const href = sortLink(order === "ascending" ? `-${name}` : name);
    return header(kind, order, el("a", {href, "data-focus": `column ${name}`}, text(name)));
  };
  const title = (name, at) => {
    if (name === "_id") return header(kinds[at], null, "_id (stored field)");  // a sort uses the id
    return SORTABLE.test(name) ? sorting(name, kinds[at]) : header(kinds[at], null, text(name));
  };
  const body = documents.map((document, row) => el("tr", {},
    el("th", {scope: "row"}, el("button",
      {type: "button", class: "link", "aria-haspopup": "dialog", onclick: () => open(document)},
      label(document.id))),
    cells[row].map((cell, at) =>
      el("td", {class: kinds[at], title: cell && cell.type}, cell && preview(cell)))));
  return [
    all.length > names.length && notice("info",
      `The table has ${COLUMNS_MAX} of ${count(all.length)} fields. The tree view has all.`),
    scrolling("Documents", el("table", {class: "grid", "aria-label": "Documents"},
      el("thead", {}, el("tr", {}, sorting("_id"), names.map(title))),
      el("tbody", {}, body))),
  ];
}

function open(shown) {
  const status = el("span", {class: "muted", role: "status"});
  const copy = () => navigator.clipboard.writeText(stringify(shown.json)).then(
    () => status.replaceChildren("Copied"), () => status.replaceChildren("Copying is not allowed"));
  const dialog = el("dialog", {"aria-label": "Document", onclose: () => dialog.remove()},
    el("div", {class: "heading"}, el("h2", {}, "Document"), status,
      el("button", {type: "button", onclick: copy}, "Copy as JSON"),
      el("button", {type: "button", onclick: () => dialog.close()}, "Close")),
    tree([shown]));
  document.querySelector("#view").append(dialog);
  dialog.showModal();
}
