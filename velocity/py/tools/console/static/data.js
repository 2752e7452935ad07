// The data view: the collections, and the documents, indexes and schema of one.

import {link} from "./address.js";
import {getExact} from "./api.js";
import {CollectionList} from "./collections.js";
import {Documents} from "./documents.js";
import {el, update} from "./dom.js";
import {count, counted, known, sentence, size} from "./format.js";
import {plain, stringify} from "./json.js";
import {badge, card, choices, empty, heading, loading, scrolling, table} from "./parts.js";
import {inspect, label, preview} from "./values.js";

const TABS = {documents: "Documents", indexes: "Indexes", schema: "Schema"};

export class Data {
  #collections = null;  // each has its exact `json`, for the values in schemas and indexes
  #problem = null;  // why they could not be listed
  #parameters = {};
  #list = new CollectionList();
  #title = el("div");
  #documents = new Documents();
  #definition = el("div");
  #browser = el("div", {class: "browser"}, this.#list.element, el("section", {class: "card"},
    this.#title, this.#documents.element, this.#definition));
  #summary = el("div", {class: "stack"});
  element = el("div", {}, this.#summary, this.#browser);

  async refresh(parameters, status, isCurrent) {
    this.#parameters = parameters;
    this.#draw();  // documents do not wait for the list, which a cluster without a leader lacks
    const collections = await getExact("collections").catch((error) => {
      this.#problem = sentence(error.message);
      if (isCurrent()) this.#draw();
      throw error;
    });
    if (!isCurrent()) return;
    this.#collections = collections.map((json) => ({...plain(json), json}));
    this.#draw();
    if (parameters.collection && !this.#documents.element.hidden) {
      this.#documents.setExists(this.#collections.some(({name}) => name === parameters.collection));
    }
  }

  #draw() {
    const parameters = this.#parameters, name = parameters.collection;
    this.#browser.hidden = !name;
    this.#summary.hidden = Boolean(name);
    const pending = this.#problem ? empty("The collections cannot be listed", this.#problem)
      : loading();
    if (!name) {
      update(this.#summary, heading("Data"),
        this.#collections ? summary(this.#collections) : pending);
      return;
    }
    const tab = Object.hasOwn(TABS, parameters.tab) ? parameters.tab : "documents";
    const shown = this.#collections?.find((each) => each.name === name);
    this.#list.show(this.#collections, this.#problem, parameters);
    update(this.#title,
      heading(label(name),
        shown && badge(counted(shown.documents, "document")),
        shown && badge(`${shown.consistency} consistency`),
        shown?.shard === false && badge("unsharded"),
        shown?.native_types === false && badge("legacy types")),
      choices("Collection", Object.entries(TABS).map(([each, text]) =>
        [text, link("data", {...parameters, tab: each !== "documents" && each}), each === tab]),
      "tabs"));
    this.#documents.element.hidden = tab !== "documents";
    if (tab === "documents") this.#documents.show(parameters);
    const missing = this.#collections ? empty("This collection does not exist") : pending;
    update(this.#definition,
      tab !== "documents" && (shown ? {indexes, schema}[tab](shown) : missing));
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
