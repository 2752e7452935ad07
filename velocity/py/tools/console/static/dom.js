// Builds and updates elements. Strings become text nodes, and are never parsed as markup.

export const byId = (id) => document.getElementById(id);

const isShown = (child) => child !== null && child !== undefined && child !== false;

function filled(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (isShown(value)) element.setAttribute(name, value === true ? "" : value);
  }
  for (const child of children.flat(Infinity).filter(isShown)) element.append(child);
  return element;
}

/** Returns an HTML element. An attribute such as `onclick` takes a function. */
export const el = (tag, attributes = {}, ...children) =>
  filled(document.createElement(tag), attributes, children);

export const svg = (tag, attributes = {}, ...children) =>
  filled(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/**
 * Gives an element new children by changing only what differs, so that a refresh keeps the focus,
 * the selection and the scroll position. The children must not have event listeners.
 */
export function update(parent, ...children) {
  const wanted = [...el("div", {}, children).childNodes];
  wanted.forEach((node, at) => {
    const present = parent.childNodes[at];
    if (!present) parent.append(node);
    else if (present.nodeName !== node.nodeName) present.replaceWith(node);
    else if (!present.isEqualNode(node)) updateNode(present, node);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function updateNode(present, node) {
  if (node.nodeType === Node.TEXT_NODE) {
    present.data = node.data;
    return;
  }
  for (const name of present.getAttributeNames()) {
    if (!node.hasAttribute(name)) present.removeAttribute(name);
  }
  for (const {name, value} of node.attributes) present.setAttribute(name, value);
  update(present, [...node.childNodes]);
}
