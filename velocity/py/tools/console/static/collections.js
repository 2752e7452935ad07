// The list of collections next to the data browser. It is one tab stop, with arrow keys.

import {link} from "./address.js";
import {el, update} from "./dom.js";
import {count} from "./format.js";
import {label} from "./values.js";

export class CollectionList {
  #shown = {};
  #revealed = null;  // the selected name that the list was last scrolled to
  #search = el("input", {
    type: "search", placeholder: "Find a collection", "aria-label": "Find a collection",
    oninput: () => this.#draw(),
  });
  #list = el("ul", {onkeydown: press, onfocusin: () => this.#draw()});
  #remark = el("p", {class: "muted", role: "status"});
  element = el("nav", {class: "card collections", "aria-label": "Collections"},
    this.#search, this.#list, this.#remark);

  /** `collections` is null until they are known, and `problem` is why they could not be listed. */
  show(collections, problem, {collection: selected, view}) {
    this.#shown = {collections, problem, selected, view};
    this.#draw();
    const item = this.#list.querySelector("[aria-current]");
    if (!item || selected === this.#revealed) return;
    this.#revealed = selected;
    if (item !== document.activeElement) center(this.#list, item);
  }

  #draw() {
    const {collections, problem, selected, view} = this.#shown;
    const text = this.#search.value.toLowerCase();
    const found = (collections ?? []).filter(({name}) => name.toLowerCase().includes(text));
    const stop = [
      [...this.#list.children].findIndex((item) => item.contains(document.activeElement)),
      found.findIndex(({name}) => name === selected),
    ].find((at) => found[at]) ?? 0;
    update(this.#list, found.map(({name, documents}, at) => el("li", {}, el("a", {
      href: link("data", {collection: name, view}), tabindex: at === stop ? 0 : -1,
      "aria-current": name === selected && "true",
    }, el("span", {}, label(name)), " ", el("span", {class: "muted"}, count(documents))))));
    update(this.#remark, collections ? !found.length && (text ? "No such collection" : "None")
      : problem ? `The collections cannot be listed. ${problem}` : "Loading…");
  }
}

/** Scrolls only the list, whereas scrollIntoView would also move the page. */
function center(list, item) {
  const outer = list.getBoundingClientRect(), inner = item.getBoundingClientRect();
  list.scrollBy((inner.left + inner.right - outer.left - outer.right) / 2,
    (inner.top + inner.bottom - outer.top - outer.bottom) / 2);
}

function press(event) {
  const links = [...event.currentTarget.querySelectorAll("a")], at = links.indexOf(event.target);
  const to = {
    ArrowDown: at + 1, ArrowRight: at + 1, ArrowUp: at - 1, ArrowLeft: at - 1,
    Home: 0, End: links.length - 1,
  }[event.key];
  if (to === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
  links[to]?.focus();
  event.preventDefault();
}
