// Selects jobs and topics, and retries, cancels, pauses and resumes them.
//
// A refresh reuses elements for other rows. So controls carry their meaning in attributes, and the
// selection is a set of ids, from which the checkboxes are restored.

import {post} from "./api.js";
import {el, update} from "./dom.js";
import {count, counted, sentence} from "./format.js";
import {notice} from "./parts.js";
import {label} from "./values.js";

const OUTCOMES = {retry: "Retried", cancel: "Cancelled", pause: "Paused", resume: "Resumed"};

/** `selection` names the field of the request that gets the selected "ids" or "topics". */
export const button = (text, action, fields, selection = null) => el("button", {
  type: "button", "data-action": action, "data-fields": JSON.stringify(fields),
  "data-selection": selection,
}, text);

export class Actions {
  #root;
  #parameters = {};
  #selected = {ids: new Set(), topics: new Set()};
  #isBusy = false;
  #report = el("div", {id: "report", role: "status"});

  static checkbox = (name, value) =>
    el("input", {type: "checkbox", name, value, "aria-label": `Select ${label(value)}`});

  static selectAll = (name) => el("label", {class: "all"},
    el("input", {type: "checkbox", id: `all-${name}`, "data-all": name}), "Select page");

  constructor(root) {
    this.#root = root;
    root.append(this.#report);
    root.addEventListener("change", ({target}) => target.type === "checkbox" && this.#tick(target));
    root.addEventListener("click", ({target, detail: clicks}) => {
      // The second click of a double click would undo a pause.
      if (target.dataset.action && target.ariaDisabled !== "true" && clicks < 2) {
        this.#run(target.dataset);
      }
    });
  }

  /** Called after each refresh. Only visible rows stay selected. */
  show(parameters) {
    if (JSON.stringify(parameters) !== JSON.stringify(this.#parameters)) {
      for (const selected of Object.values(this.#selected)) selected.clear();
      update(this.#report);
    }
    this.#parameters = parameters;
    this.#draw();
  }

  #boxes(name) {
    return [...this.#root.querySelectorAll(`input[name=${name}]`)];
  }

  #tick(box) {
    for (const {name, value} of box.dataset.all ? this.#boxes(box.dataset.all) : [box]) {
      this.#selected[name][box.checked ? "add" : "delete"](value);
    }
    this.#draw();
  }

  #draw() {
    for (const [name, selected] of Object.entries(this.#selected)) {
      const boxes = this.#boxes(name), all = this.#root.querySelector(`#all-${name}`);
      for (const box of boxes) box.checked = selected.has(box.value);
      this.#selected[name] = new Set(boxes.filter((box) => box.checked).map((box) => box.value));
      if (all) all.checked = boxes.every((box) => box.checked);
    }
    for (const each of this.#root.querySelectorAll("[data-action]")) {
      each.ariaDisabled = this.#isBusy || this.#selected[each.dataset.selection]?.size === 0;
    }
  }

  async #run({action, fields, selection}) {
    const request = {queue: this.#parameters.queue, ...JSON.parse(fields)};
    if (selection) request[selection] = [...this.#selected[selection]];
    if ((action === "cancel" || request.limit) && !await confirmed(action, request)) return;
    let progress = "";
    this.#isBusy = true;
    this.#draw();
    try {
      for await (progress of send(action, request)) {
        update(this.#report, notice("info", progress, " Working…"));
      }
      update(this.#report, notice("ok", progress));
      this.#selected[selection]?.clear();
    } catch (error) {
      update(this.#report, notice("error", progress, " ", sentence(error.message)));
    }
    this.#isBusy = false;
    this.#draw();
    dispatchEvent(new Event("refresh"));
  }
}

/** Yields the outcome so far after each request. It never exceeds the confirmed `limit`. */
async function* send(action, request) {
  let reply = await post(`queue/${action}`, request), changed = 0, skipped = 0;
  if (!request.state) {
    const {topics} = request;
    yield `${OUTCOMES[action]} ${topics ? counted(topics.length, "topic") : "the queue"}.`;
    return;
  }
  while (reply) {
    changed += reply.changed;
    skipped += reply.skipped;
    yield `${OUTCOMES[action]} ${counted(changed, "job")}.` +
      (skipped ? ` Skipped ${count(skipped)} whose state had changed.` : "");
    const limit = request.limit - changed - skipped, after = reply.next;
    reply = after && limit > 0 && await post(`queue/${action}`, {...request, limit, after});
  }
}

function confirmed(action, {queue, topic, state, ids, limit}) {
  const jobs = counted(limit ?? ids.length, `${state} job`);
  const command = `${action === "retry" ? "Retry" : "Cancel"} ${jobs}`;
  const effect = action === "retry" ? "Each becomes ready, with all its attempts."
    : state === "held" ? "Each runs until its worker stops it, and is not retried."
    : "Each is removed. This cannot be undone.";
  return new Promise((resolve) => {
    const onclose = () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    };
    const dialog = el("dialog", {class: "confirmation", "aria-label": command, onclose},
      el("h2", {}, `${command}?`),
      el("p", {}, `In ${topic ? `topic ${label(topic)} of ` : ""}queue ${label(queue)}. ${effect}`),
      el("div", {class: "controls"},
        el("button", {type: "button", onclick: () => dialog.close()}, "Go back"),
        el("button", {type: "button", class: "primary", onclick: () => dialog.close("yes")},
          command)));
    document.querySelector("#view").append(dialog);
    dialog.showModal();
  });
}
