// The chart of one metric over time.

import {svg} from './dom.js';

// The SVG is stretched to fit: x is in seconds, y in hundredths of the scale.
const HEIGHT = 100, MARGIN = 4, TICK = 9;

export const isPartial = sample => sample.told < sample.members;

// The largest value, rounded up to a round number; undefined if there is nothing to draw.
export function scaleFor(values) {
  if (!values.some(Number.isFinite)) return undefined;
  const most = Math.max(1, ...values.filter(Number.isFinite)), power = 10 ** Math.floor(Math.log10(most));
  return power * [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10].find(factor => factor * power >= most);
}

// Splits the line at missing samples, and between complete and partial samples.
function stretches(points, interval) {
  const all = [];
  points.forEach((point, index) => {
    const before = points[index - 1];
    if (before?.x !== point.x - interval || before.isPartial !== point.isPartial) all.push([]);
    all.at(-1).push(point);
  });
  return all;
}

// A sample covers the interval before it, so even a single sample is drawn as a line.
function stretchView(points, interval) {
  const [first] = points, start = Math.max(0, first.x - interval);
  const line = `M${start} ${first.y}${points.map(({x, y}) => `L${x} ${y}`).join('')}`;
  if (first.isPartial) return svg('path.line.partial', {d: line});
  return [svg('path.area', {d: `${line}V${HEIGHT}H${start}Z`}), svg('path.line.whole', {d: line})];
}

// `value` reads the metric from a sample. `marks`, `moment` and the span are in Unix seconds.
export function chart({samples, value, scale, span: {start, end, interval}, marks, moment}, attributes) {
  const width = end - start;
  const points = samples.filter(sample => value(sample) !== undefined).map(sample => ({
    x: sample.unixSeconds - start,
    y: (HEIGHT * (1 - value(sample) / scale)).toFixed(1),
    isPartial: isPartial(sample),
  }));
  const viewBox = `0 ${-MARGIN} ${width} ${HEIGHT + 2 * MARGIN + TICK}`;
  return svg('svg.chart', {viewBox, preserveAspectRatio: 'none', ...attributes},
    svg('path.grid', {d: `M0 0H${width}M0 ${HEIGHT}H${width}`}),
    stretches(points, interval).map(stretch => stretchView(stretch, interval)),
    svg('path.marks', {d: marks.map(at => `M${at - start} ${HEIGHT + MARGIN}v${TICK}`).join('')}),
    moment && svg('path.moment', {d: `M${moment - start} 0V${HEIGHT}`}));
}
