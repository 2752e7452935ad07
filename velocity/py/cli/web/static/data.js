// The data view: the collections, and the documents, indexes and schema of one.

import {link} from "./address.js";
import {getExact} from "./api.js";
import {Documents} from "./documents.js";
import {el, update} from "./dom.js";
import {count, counted, known, size} from "./format.js";
import {plain, stringify} from "./json.js";
import {badge, card, choices, empty, heading, loading, scrolling, table} from "./parts.js";
import {inspect, label, preview} from "./values.js";

const TABS = {documents: "Documents", indexes: "Indexes", schema: "Schema"};

export class Data {
  #collections = null;  // each has its exact `json`, for the values in schemas and indexes
  #parameters = {};
  #search = el("input", {
    type: "search", placeholder: "Find a collection", "aria-label": "Find a collection",
    oninput: () => this.#draw(),
  });
  #list = el("ul");
  #sidebar = el("nav", {class: "card collections", "aria-label": "Collections"},
    this.#search, this.#list);
  #title = el("div");
  #documents = new Documents();
  #definition = el("div");
  #browser = el("div", {class: "browser"}, this.#sidebar, el("section", {class: "card"},
    this.#title, this.#documents.element, this.#definition));
  #summary = el("div", {class: "stack"});
  element = el("div", {}, this.#summary, this.#browser);

  async refresh(parameters, status, isCurrent) {
    this.#parameters = parameters;
    this.#draw();  // documents do not wait for the list, which a cluster without a leader lacks
    const collections = await getExact("collections");
    if (!isCurrent()) return;
    this.#collections = collections.map((json) => ({...plain(json), json}));
    this.#draw();
  }

  #draw() {
    const parameters = this.#parameters, name = parameters.collection;
    this.#browser.hidden = !name;
    this.#summary.hidden = Boolean(name);
    if (!name) {
      update(this.#summary, heading("Data"),
        this.#collections ? summary(this.#collections) : loading());
      return;
    }
    const tab = Object.hasOwn(TABS, parameters.tab) ? parameters.tab : "documents";
    const shown = this.#collections?.find((each) => each.name === name);
    this.#drawList(name, parameters.view);
    update(this.#title,
      heading(label(name),
        shown && badge(counted(shown.documents, "document")),
        shown && badge(`${shown.consistency} consistency`)),
      choices("Collection", Object.entries(TABS).map(([each, text]) =>
        [text, link("data", {...parameters, tab: each !== "documents" && each}), each === tab]),
      "tabs"));
    this.#documents.element.hidden = tab !== "documents";
    if (tab === "documents") this.#documents.show(parameters);
    const missing = this.#collections ? empty("This collection does not exist") : loading();
    update(this.#definition,
      tab !== "documents" && (shown ? {indexes, schema}[tab](shown) : missing));
  }

  #drawList(current, view) {
    const text = this.#search.value.toLowerCase();
    const found = (this.#collections ?? []).filter(({name}) => name.toLowerCase().includes(text));
    update(this.#list, found.map(({name, documents}) => el("li", {},
      el("a",
        {href: link("data", {collection: name, view}), "aria-current": name === current && "true"},
        el("span", {}, label(name)), " ", el("span", {class: "muted"}, count(documents))))),
    text && !found.length && el("li", {class: "muted"}, "No such collection"));
  }
}

function summary(collections) {
  if (!collections.length) {
    return el("div", {class: "card"}, empty("No collections yet", "Create one with ",
      el("code", {}, 'db.create_collection("name")'), " or ", el("code", {}, "velocity import"),
      "."));
  }
  return card("Collections", table("Collections",
    ["Name", "#Documents", "Consistency", "Indexes", "Schema"],
    collections.map((each) => [
      el("a", {href: link("data", {collection: each.name})}, label(each.name)),
      count(each.documents), each.consistency,
      each.indexes.map((index) => [badge(index.name), " "]), each.schema ? "Yes" : "–"])));
}

function indexes({indexes, json}) {
  if (!indexes.length) {
    return empty("No indexes", "Filters on fields scan the collection. Add an index with ",
      el("code", {}, "create_index"), ".");
  }
  return table("Indexes", ["Name", "Fields", "Properties", "Partial filter", "#Entries", "#Memory"],
    indexes.map((each, at) => [
      el("strong", {}, each.name), el("code", {}, each.fields.join(", ")),
      ["unique", "multikey"].filter((name) => each[name]).join(", ") || "–",
      each.where ? preview(inspect(json.get("indexes")[at].get("where"))) : "–",
      known(each.entries, count, "–"), known(each.memory, size, "–")]));
}

function schema({schema, json}) {
  return schema ? scrolling("Schema", el("pre", {}, stringify(json.get("schema"))))
    : empty("No schema", "This collection accepts any document.");
}
