// Documents as a tree. Items are built when they are first shown, so a document may be very large.

import {el} from "./dom.js";
import {count, counted} from "./format.js";
import {inspect, label, preview, shortened, typed} from "./values.js";

const BATCH = 100;  // children that are added at a time
const TEXT_MAX = 2000;  // characters that are shown without expanding a value
const ITEM = "[role=treeitem]";

const actions = new WeakMap();  // what Enter or a click does to an item

/** Returns the tree of these documents, with the fields of each shown. */
export function tree(documents) {
  const roots = documents.map(({id, fields, metadata}) =>
    branch(el("strong", {class: "name"}, label(id)), fields, metadata));
  roots.forEach(activate);
  roots[0].tabIndex = 0;
  return el("ul", {
    class: "tree", role: "tree", "aria-label": "Documents", onkeydown: press,
    onclick: ({target}) => getSelection().isCollapsed && activate(target.closest(ITEM)),
    onfocusin({currentTarget, target}) {
      currentTarget.querySelector('[tabindex="0"]')?.setAttribute("tabindex", -1);
      target.tabIndex = 0;
    },
  }, roots);
}

function activate(item) {
  actions.get(item)?.();
}

const item = (name, value, remark) => el("li", {role: "treeitem", tabindex: -1},
  el("div", {class: "row"}, name, " ", value, " ", el("span", {class: "remark"}, remark)));

function field([key, value]) {
  const inspected = inspect(value), {type, text, entries} = inspected;
  const name = el("span", {class: "name"}, `${typeof key === "string" ? label(key) : key}:`);
  if (entries?.length) {
    const size = counted(entries.length, type === "array" ? "item" : "field");
    return branch(name, inspected, `${type}, ${size}`);
  }
  if (entries) return item(name, preview(inspected), type);
  if (text.length <= TEXT_MAX) return item(name, typed(type, text), type);
  const shown = typed(type, ""), long = item(name, shown, `${type}, expand to show all`);
  return expandable(long, (isOpen) => {
    shown.textContent = isOpen ? text : shortened(text, TEXT_MAX);
  });
}

function branch(name, inspected, remark) {
  const group = el("ul", {role: "group"}), parent = item(name, preview(inspected), remark);
  parent.classList.add("branch");
  parent.append(group);
  return expandable(parent, (isOpen) => {
    if (isOpen && !group.firstChild) addChildren(group, inspected.entries, 0);
    group.hidden = !isOpen;
  });
}

function expandable(element, show) {
  const set = (isOpen) => {
    element.ariaExpanded = String(isOpen);
    show(isOpen);
  };
  actions.set(element, () => set(element.ariaExpanded === "false"));
  set(false);
  return element;
}

function addChildren(group, entries, start) {
  const end = start + BATCH;
  group.append(...entries.slice(start, end).map(field));
  if (end >= entries.length) return;
  const more = item(el("span", {class: "more"}, `Show more (${count(entries.length - end)} left)`));
  actions.set(more, () => {
    addChildren(group, entries, end);
    more.nextSibling.focus();
    more.remove();
  });
  group.append(more);
}

function press(event) {
  const {target, key} = event, {ariaExpanded} = target;
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  const shown = [...event.currentTarget.querySelectorAll(ITEM)].filter((each) => each.offsetParent);
  const at = shown.indexOf(target);
  const moves = {
    ArrowDown: shown[at + 1], ArrowUp: shown[at - 1], Home: shown[0], End: shown.at(-1),
    ArrowRight: target.querySelector(ITEM), ArrowLeft: target.parentNode.closest(ITEM),
  };
  const toggles = ["Enter", " ", {false: "ArrowRight", true: "ArrowLeft"}[ariaExpanded]];
  if (toggles.includes(key)) activate(target);
  else if (key in moves) moves[key]?.focus();
  else return;
  event.preventDefault();
}
