// Finds the documents of a collection, and shows a page of them.

import {link} from "./address.js";
import {get, getExact} from "./api.js";
import {el, update} from "./dom.js";
import {count, counted, duration, sentence} from "./format.js";
import {grid} from "./grid.js";
import {plain, stringify} from "./json.js";
import {choices, empty, failure, loading, notice, scrolling} from "./parts.js";
import {planDetails, planSummary} from "./plan.js";
import {strict} from "./relaxed.js";
import {tree} from "./tree.js";
import {inspect, shortened} from "./values.js";

const PAGE_SIZE = 50;
const JSON_MAX = 1e6;  // characters of the JSON layout, until all are requested
const LAYOUTS = {table: "Table", tree: "Tree", json: "JSON"};

const input = (id, placeholder) =>
  el("input", {id, placeholder, spellcheck: "false", autocomplete: "off", autocapitalize: "off"});

const button = (text, onclick) => el("button", {type: "button", "data-focus": text, onclick}, text);

export class Documents {
  #parameters = {};
  #result = null;  // of the latest query. Responses to earlier ones fill in their own result.
  #filter = input("filter", "{age: {$gte: 18}}");
  #sort = input("sort", "-age, name");
  #planSummary = el("summary");
  #planDetails = el("div");
  #plan = el("details", {id: "plan", hidden: true}, this.#planSummary, this.#planDetails);
  #matches = el("p", {id: "matches", role: "status"});
  #controls = el("div", {class: "controls"});
  #body = el("div", {id: "documents"});
  element = el("div", {},
    el("form", {class: "query", role: "search", onsubmit: (event) => this.#submit(event)},
      el("label", {class: "long"}, "Filter", this.#filter), el("label", {}, "Sort", this.#sort),
      el("button", {class: "primary"}, "Find")),
    this.#plan, el("div", {class: "toolbar"}, this.#matches, this.#controls), this.#body);

  /** Runs the query in the parameters, unless its result is already shown. */
  show(parameters) {
    const {collection, filter = "", sort = ""} = parameters, before = this.#parameters;
    const page = /^[1-9]\d{0,6}$/.test(parameters.page) ? Number(parameters.page) : 1;
    const view = Object.hasOwn(LAYOUTS, parameters.view) ? parameters.view : "table";
    this.#parameters = {collection, filter, sort, page, view};
    const changed = (name) => this.#parameters[name] !== before[name];
    if (["collection", "filter", "sort", "page"].some(changed)) {
      [this.#filter.value, this.#sort.value] = [filter, sort];
      this.#find();
    } else if (this.#result.error?.isTransient) this.#find();
    else if (changed("view")) this.#draw();
  }

  /** Runs the query again if its collection has been dropped or created since. */
  setExists(exists) {
    if (exists === (this.#result.exists ?? this.#result.error?.status !== 404)) return;
    this.#find();
    this.#result.exists = exists;
  }

  #link(changes) {
    const {page, view, ...query} = {...this.#parameters, ...changes};
    return link("data", {...query, page: page > 1 && page, view: view !== "table" && view});
  }

  #submit(event) {
    event.preventDefault();
    const query = {filter: this.#filter.value.trim(), sort: this.#sort.value.trim(), page: 1};
    if (this.#link(query) === this.#link({})) this.#find();
    else location.hash = this.#link(query);
  }

  async #find() {
    const {collection, filter} = this.#parameters, result = this.#result = {documents: []};
    if (!this.#body.firstChild) this.#body.append(loading());
    this.#matches.textContent = "Searching…";
    await this.#load(result);
    if (result !== this.#result || result.error) return;
    result.total = await get("count", {collection, filter: strict(filter)})
      .then(({count}) => count, () => null);
    if (result === this.#result) this.#drawToolbar();
  }

  /** Loads the rest of the page. The server stops early if the documents are large. */
  async #load(result) {
    const {collection, filter, sort, page} = this.#parameters, loaded = result.documents.length;
    // Every part has the same limit, because the plan, and so the order, may depend on it.
    const slice = {offset: (page - 1) * PAGE_SIZE + loaded, limit: PAGE_SIZE};
    this.#body.ariaBusy = "true";
    try {
      const found = await getExact("documents",
        {collection, filter: strict(filter), sort, ...slice});
      result.documents.splice(loaded, Infinity, ...found.get("documents").map(documentOf));
      for (const name of ["hints", "more", "plan", "seconds", "sort"]) {
        result[name] = plain(found.get(name));
      }
      if (result.documents.splice(PAGE_SIZE).length) result.more = true;
    } catch (error) {
      result.error = error;
    }
    if (result === this.#result) this.#draw();
  }

  #draw() {
    const {error, hints = [], plan, sort} = this.#result;
    const focused = document.activeElement.dataset.focus;
    this.#body.ariaBusy = "false";
    this.#plan.hidden = !plan;
    if (plan) {
      update(this.#planSummary, planSummary(plan));
      update(this.#planDetails, planDetails(plan, sort));
    }
    this.#drawToolbar();
    this.#body.replaceChildren(el("div", {},
      hints.map((hint) => notice("warning", sentence(hint))),
      error ? failure(error) : this.#content()));
    if (!focused) return;
    const same = [...this.#body.querySelectorAll("[data-focus]")]
      .find((each) => each.dataset.focus === focused);
    (same ?? this.#body.querySelector('[tabindex="0"]'))?.focus();
  }

  #content() {
    const {filter, sort, page, view} = this.#parameters, {documents, more} = this.#result;
    if (!documents.length) {
      const back = (text, changes) => el("a", {href: this.#link({...changes, page: 1})}, text);
      if (page > 1) return empty("This page is past the end", back("Go to the first page"));
      if (filter) return empty("No matching documents", back("Clear the filter", {filter: ""}));
      return empty("This collection is empty");
    }
    const layouts = {
      table: () => grid(documents, sort, (sort) => this.#link({sort, page: 1})),
      tree: () => tree(documents),
      json: () => this.#json(),
    };
    return [layouts[view](), more && documents.length < PAGE_SIZE && notice("info",
      "These documents are large, so the page is loaded in parts. ",
      button("Load more", () => this.#load(this.#result)))];
  }

  #json() {
    const result = this.#result, text = stringify(result.documents.map(({json}) => json));
    const isCut = text.length > JSON_MAX && !result.showsAll;
    const showAll = () => {
      result.showsAll = true;
      this.#draw();
    };
    return [
      isCut && notice("warning",
        `The JSON is incomplete: only ${count(JSON_MAX)} of the ${count(text.length)} characters `,
        `of ${counted(result.documents.length, "document")} are shown. `,
        button("Show all", showAll)),
      scrolling("Documents as JSON", el("pre", {}, isCut ? shortened(text, JSON_MAX) : text)),
    ];
  }

  #drawToolbar() {
    const {page, view} = this.#parameters, {documents, more, total, seconds, error} = this.#result;
    const first = (page - 1) * PAGE_SIZE, isCounted = typeof total === "number";
    const pages = isCounted ? Math.max(1, Math.ceil(total / PAGE_SIZE)) : null;
    const last = first + documents.length;
    const range = last > first ? `${count(first + 1)}–${count(last)}` : "0";
    const of = isCounted ? counted(total, "document")
      : total === null ? "an unknown number (counting failed)" : "…";
    update(this.#matches, !error && seconds !== undefined && [
      el("strong", {}, range), ` of ${of} `,
      el("span", {class: "muted"}, `in ${duration(seconds)}`)]);
    const step = (text, to, isPossible) => el("a",
      {href: this.#link({page: isPossible ? to : page}), "aria-disabled": !isPossible && "true"},
      text);
    update(this.#controls,
      choices("Layout", Object.entries(LAYOUTS).map(([name, text]) =>
        [text, this.#link({view: name}), name === view])),
      el("nav", {class: "segments", "aria-label": "Pages"},
        step("First", 1, page > 1),
        step("Previous", page - 1, page > 1),
        el("span", {}, `Page ${count(page)}`, pages && ` of ${count(pages)}`),
        step("Next", page + 1, more && (!isCounted || page < pages)),
        step("Last", pages, isCounted && page !== pages)));
  }
}

function documentOf(json) {
  const times = ["modified", "expires"].filter((name) => json.has(name)).map((name) =>
    `${name} ${json.get(name).get("$time").slice(0, 19).replace("T", " ")} UTC`);
  return {
    json, id: json.get("id"), fields: inspect(json.get("fields")),
    metadata: [`version ${json.get("version").text}`, ...times].join(", "),
  };
}
