// A line chart over time. The legend shows the latest values, or those under the pointer.
import { h, patch } from './dom.js';
import { time } from './format.js';

const SIDE = 1000; // of the view box, which is stretched to the card
const MIN_SPAN_MS = 60000;

/** The next of 1, 2, 4, 6, 8, 10 and so on, whose half is round too. */
function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 6, 8].find(factor => factor * power >= value) ?? 10);
}

export class Chart {
  #spec;
  #points = [];
  #pointer = null; // from 0 to 1

  /** spec: {title, series: {label: point => value}, format, least}. `least` is the lowest top of the scale. */
  constructor(spec) {
    this.#spec = spec;
    const point = event => {
      const box = this.element.querySelector('svg').getBoundingClientRect();
      this.#pointer = event.type === 'pointerleave' ? null : (event.clientX - box.left) / box.width;
      this.draw(this.#points);
    };
    this.element = h('section.card.chart', { onpointermove: point, onpointerleave: point });
    this.draw([]);
  }

  /** Each point has its time in `at`. A value that is not a number leaves a gap. */
  draw(points) {
    this.#points = points;
    const { title, series, format, least } = this.#spec;
    const end = points.at(-1)?.at ?? Date.now(), span = Math.max(end - (points[0]?.at ?? end), MIN_SPAN_MS);
    const lines = Object.entries(series).map(([label, of]) => ({ label, values: points.map(of) }));
    const top = ceiling(Math.max(least, ...lines.flatMap(line => line.values).filter(Number.isFinite)));
    const xs = points.map(point => Math.round(SIDE * (1 - (end - point.at) / span)));
    const pointed = this.#pointer === null ? -1 : Math.max(xs.findLastIndex(x => x <= this.#pointer * SIDE), 0);
    const trace = values => values.map((value, i) => !Number.isFinite(value) ? ''
      : `${Number.isFinite(values[i - 1]) ? 'L' : 'M'}${xs[i]} ${Math.round(SIDE * (1 - value / top))}h0`).join('');
    const reading = value => Number.isFinite(value) ? format(value) : '–';
    patch(this.element,
      h('header', h('h2.grow', title), h('span.dim', points[pointed] && time(points[pointed].at))),
      h('div.plot', h('div.scale', [top, top / 2, 0].map(value => h('span', format(value)))),
        h('svg', { viewBox: `0 0 ${SIDE} ${SIDE}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title },
          h('path.grid', { d: `M0 0H${SIDE}M0 ${SIDE / 2}H${SIDE}M0 ${SIDE}H${SIDE}` }),
          lines.map((line, i) => h(`path.series.s${i}`, { d: trace(line.values) })),
          points[pointed] && h('path.pointer', { d: `M${xs[pointed]} 0V${SIDE}` })),
        h('div.times', [span, span / 2, 0].map(before => h('span', time(end - before))))),
      h('ul.legend', lines.map((line, i) =>
        h(`li.s${i}`, h('span.dim', line.label), ' ', h('strong', reading(line.values.at(pointed)))))));
  }
}
