// A line chart of the server's history, with a readout for the pointer and the keyboard.

import {el, svg, update} from "./dom.js";
import {clock, known, moment} from "./format.js";
import * as scales from "./scales.js";

const HEIGHT = 172, TOP = 10, RIGHT = 10, BOTTOM = 24, LEFT = 58;  // px
const TIME_LABEL = 70;  // px
const KEYS = {
  ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, PageDown: -10, PageUp: 10,
  Home: -Infinity, End: Infinity,
};
const COLORS = 6;

const dateOf = (seconds) => new Date(1000 * seconds);
const color = (at) => `series-${at % COLORS}`;

export class Chart {
  #options;
  #history = {points: []};
  #series = [];
  #selected = null;  // the time of the point in the readout
  #legend = el("ul", {class: "legend"});
  #drawing = svg("svg", {height: HEIGHT, "aria-hidden": "true"});
  #readout = el("div", {class: "readout", hidden: true});
  #plot;

  /** `scale` is from scales.js. `format` shows a value, and `tick` an axis label. */
  constructor({title, unit, scale, format, tick = format}) {
    this.#options = {scale, format, tick};
    this.#plot = el("div", {
      class: "plot", tabindex: 0, role: "slider", "aria-label": `${title}, ${unit}`,
      onpointermove: (event) => this.#point(event),
      onpointerdown: (event) => this.#point(event),
      onpointerleave: () => this.#plot.matches(":focus") || this.#select(null),
      onfocus: () => this.#select(this.#selected ?? this.#history.points.at(-1).time),
      onblur: () => this.#select(null),
      onkeydown: (event) => this.#press(event),
    }, this.#drawing, this.#readout);
    this.element = el("section", {class: "card chart", hidden: true},
      el("h3", {}, title, " ", el("span", {class: "muted"}, unit)), this.#plot, this.#legend);
    new ResizeObserver(() => this.#draw()).observe(this.#plot);
  }

  /** Each series is [label, a function of a point, an optional color]. An empty chart is hidden. */
  show(history, series) {
    this.#history = history;
    this.#series = series
      .map(([label, of, tone], at) => ({
        label, color: tone ?? color(at), values: history.points.map((point) => of(point) ?? null),
      }))
      .filter(({values}) => values.some((value) => value !== null));
    this.element.hidden = !this.#series.length;
    this.#draw();
  }

  #select(time) {
    this.#selected = time;
    this.#draw();
  }

  #nearest(time) {
    const distances = this.#history.points.map((point) => Math.abs(point.time - time));
    return distances.indexOf(Math.min(...distances));
  }

  #point(event) {
    const {left, width} = this.#plot.getBoundingClientRect(), {start, end} = this.#history;
    this.#select(start + (end - start) * (event.clientX - left - LEFT) / (width - LEFT - RIGHT));
  }

  #press(event) {
    if (event.key === "Escape") this.#select(null);
    if (!(event.key in KEYS) || event.altKey) return;
    event.preventDefault();
    const {points, end} = this.#history;
    const at = this.#nearest(this.#selected ?? end) + KEYS[event.key];
    this.#select(points[Math.max(0, Math.min(at, points.length - 1))].time);
  }

  #draw() {
    const width = this.#plot.clientWidth, {points, start, end} = this.#history;
    if (!width || !this.#series.length) return;
    const across = scales.time(start, end, (width - LEFT - RIGHT) / TIME_LABEL);
    const up = this.#options.scale(
      this.#series.flatMap(({values}) => values.filter((value) => value !== null)));
    const x = (time) => LEFT + (width - LEFT - RIGHT) * Math.max(0, across.place(time));
    const y = (value) => TOP + (HEIGHT - TOP - BOTTOM) * (1 - up.place(value));
    const at = this.#nearest(this.#selected ?? end), left = x(points[at].time);
    update(this.#drawing,
      axes(across.ticks, up.ticks, x, y, width, this.#options.tick),
      interruptions(this.#history, x),
      this.#series.map((each) => svg("path", {class: each.color, d: path(points, each, x, y)})),
      this.#selected !== null && svg("g", {}, upright("cursor", left), this.#series.map((each) =>
        each.values[at] !== null &&
        svg("circle", {class: each.color, cx: left, cy: y(each.values[at]), r: 3.5}))));
    this.#describe(at);
    const beside = left > width / 2 ? left - this.#readout.offsetWidth - 12 : left + 12;
    this.#readout.style.left = `${Math.max(0, beside)}px`;
  }

  #describe(at) {
    const {points} = this.#history, {time, restart} = points[at];
    const text = (each, index) => known(each.values[index], this.#options.format, "–");
    const items = (index) => this.#series.map((each) => el("li", {class: each.color},
      el("span", {}, each.label), " ", index !== null && el("strong", {}, text(each, index))));
    const when = moment(dateOf(time)) + (restart ? ", after a restart, stop or failover" : "");
    update(this.#legend, items(this.#history.interrupted ? null : points.length - 1));
    update(this.#readout, el("p", {}, when), el("ul", {class: "legend"}, items(at)));
    this.#readout.hidden = this.#selected === null;
    const spoken = this.#series.map((each) => `${each.label} ${text(each, at)}`);
    Object.assign(this.#plot, {
      ariaValueMin: 0, ariaValueMax: points.length - 1, ariaValueNow: at,
      ariaValueText: `${when}: ${spoken.join(", ")}`,
    });
  }
}

const upright = (kind, x) => svg("line", {class: kind, x1: x, x2: x, y1: TOP, y2: HEIGHT - BOTTOM});

function axes(times, values, x, y, width, label) {
  return svg("g", {class: "axes"},
    values.map((value) => [
      svg("line", {x1: LEFT, x2: width - RIGHT, y1: y(value), y2: y(value)}),
      svg("text", {x: LEFT - 8, y: y(value) + 4, "text-anchor": "end"}, label(value))]),
    times.filter((time) => x(time) < width - 18).map((time) => [
      svg("line", {x1: x(time), x2: x(time), y1: HEIGHT - BOTTOM, y2: HEIGHT - BOTTOM + 4}),
      svg("text", {x: x(time), y: HEIGHT - 6, "text-anchor": "middle"},
        clock(dateOf(time), false))]));
}

/** Shades the periods in which the database did not respond, and marks its restarts. */
function interruptions({points, end, interrupted}, x) {
  const shade = (from, to) => svg("rect", {
    class: "gap", x: x(from), width: x(to) - x(from), y: TOP, height: HEIGHT - TOP - BOTTOM,
  });
  return svg("g", {},
    points.map((point, at) => [
      point.gap && at > 0 && shade(points[at - 1].time, point.time),
      point.restart && upright("restart", x(point.time))]),
    interrupted && shade(points.at(-1).time, end));
}

/** A line is never drawn across a gap or a missing value. A point that is alone becomes a dot. */
function path(points, {values}, x, y) {
  return values.map((value, at) => {
    if (value === null) return "";
    const place = `${x(points[at].time).toFixed(1)},${y(value).toFixed(1)}`;
    return at > 0 && values[at - 1] !== null && !points[at].gap ? `L${place}` : `M${place}h0`;
  }).join("");
}
