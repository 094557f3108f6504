// Six charts of the last hour, with a cursor that selects a time.

import {onDemand} from './api.js';
import {chart, isPartial, scaleFor} from './chart.js';
import {byId, html, on, show} from './dom.js';
import {eventList} from './events.js';
import {members, requests, shortName, sum} from './members.js';
import {heading, note, problem} from './parts.js';
import {state} from './state.js';
import {amount, bytes, clock, duration, latency, listed, minute, ratio} from './words.js';

// In seconds. With less than an hour of history, the charts stretch it to their full width.
const INTERVAL = 10, HOUR = 3600, MINUTE = 60;
const KEY_STEPS = {
  ArrowLeft: -INTERVAL, ArrowRight: INTERVAL, PageDown: -MINUTE, PageUp: MINUTE, Home: -HOUR, End: HOUR,
};
const EVENTS_MAX = 8;

// `value` reads a sample, or the present figures in the same form.
const FIGURES = [
  {title: 'Requests per second', value: ({rates}) => requests(rates), words: amount},
  {title: 'Hit ratio', value: ({rates}) => rates?.hitRatio, words: ratio},
  {title: 'Latency, p99', value: ({rates}) => rates?.p99, words: latency},
  {title: 'Evictions per second', value: ({rates}) => rates?.evictions, words: amount},
  {title: 'Errors per second', value: ({rates}) => rates?.errors, words: amount},
  {title: 'Memory in use', value: sample => sample.bytes, words: bytes},
];

const historyOfNode = onDemand('history');
// The name of the selected node, and the end of the interval under the cursor.
let chosen, moment;

// A new sample replaces the known one for the same time, unless fewer members contributed to it.
export function withSamples(known, {samples}) {
  const fullestLast = [...known, ...samples].sort((one, other) =>
    one.unixSeconds - other.unixSeconds || one.told - other.told);
  return [...new Map(fullestLast.map(one => [one.unixSeconds, one])).values()].slice(-HOUR / INTERVAL);
}

const endOfInterval = milliseconds => Math.ceil(milliseconds / 1000 / INTERVAL) * INTERVAL;

// Uses the node's clock, because the browser's may be wrong.
function currentSpan() {
  const end = endOfInterval(state.overview.unixMilliseconds);
  const known = end - (state.samples[0]?.unixSeconds ?? end) + INTERVAL;
  const length = Math.min(HOUR, Math.max(2, Math.ceil(known / MINUTE)) * MINUTE);
  return {start: end - length, end, interval: INTERVAL};
}

// The samples and the present figures of the cluster, or of the chosen node.
function source(node) {
  const {report, failure} = historyOfNode(node && !node.silent && {node: node.name}, state.samples);
  const bytesInUse = sum(members(), member => member.isAway ? 0 : member.bytes);
  if (!node) return {samples: state.samples, now: {rates: state.overview.total, bytes: bytesInUse}};
  if (node.silent) return {samples: [], failure: `${node.name} is not responding; its history is unavailable`};
  // A single node's samples are never partial, however many members the cluster had.
  return {samples: report?.samples.map(sample => ({...sample, members: 1})) ?? [], now: node, failure};
}

function figureView({title, value, words}, shown, picture) {
  const {span, samples} = picture, scale = scaleFor(samples.map(value));
  const figure = words(shown && value(shown)), when = moment ? clock(moment * 1000) : 'latest';
  return html('figure',
    html('figcaption', title),
    html('p', html('strong', figure), scale && html('small', {title: 'axis maximum'}, words(scale))),
    chart({...picture, value, scale, moment}, {
      'data-do': 'point', tabindex: 0, role: 'slider', 'aria-label': title, 'aria-valuemin': span.start,
      'aria-valuemax': span.end, 'aria-valuenow': moment ?? span.end, 'aria-valuetext': `${when}: ${figure}`,
    }),
    html('p', [span.start, span.end].map(seconds => html('small', minute(seconds * 1000)))));
}

function momentView(sample) {
  const events = state.events.filter(event => Math.abs(endOfInterval(event.at) - moment) <= INTERVAL);
  return [
    html('p', listed(`At ${clock(moment * 1000)}`, !sample && 'no data',
      sample && isPartial(sample) && `data from only ${sample.told} of ${sample.members} nodes`,
      !events.length && 'no events')),
    eventList(events.slice(0, EVENTS_MAX)),
    events.length > EVENTS_MAX && note(`and ${events.length - EVENTS_MAX} more`),
  ];
}

const legend = samples => note(listed('Hover over a chart or use the arrow keys', 'ticks mark events',
  samples.some(isPartial) && 'dotted line: data from some nodes is missing'));

const chooser = nodes => html('select', {'data-do': 'whose-hour', 'aria-label': 'Show history for'},
  html('option', {value: ''}, 'all nodes'),
  nodes.map(({name}) => html('option', {value: name, 'data-id': name}, shortName(name))));

export function showHistory() {
  const nodes = members().filter(node => node.lifecycle !== 'left'), span = currentSpan();
  if (!nodes.some(node => node.name === chosen)) chosen = undefined;
  const {samples: all, now, failure} = source(nodes.find(node => node.name === chosen));
  const isShown = seconds => seconds > span.start && seconds <= span.end;
  const samples = all.filter(sample => isShown(sample.unixSeconds));
  const marks = [...new Set(state.events.map(event => endOfInterval(event.at)))].filter(isShown);
  const pointed = samples.find(sample => sample.unixSeconds === moment), length = span.end - span.start;
  show(byId('history'),
    heading(length === HOUR ? 'Last hour' : `Last ${duration(length)}`, chooser(nodes)),
    problem(failure),
    html('div.charts',
      FIGURES.map(one => figureView(one, moment ? pointed : now, {samples, span, marks}))),
    html('div', {id: 'moment'}, moment ? momentView(pointed) : legend(samples)));
}

// Moves the cursor, or clears it if `seconds` is undefined.
function pointAt(seconds) {
  const {start, end} = currentSpan();
  moment = seconds && Math.min(end, Math.max(start + INTERVAL, Math.round(seconds / INTERVAL) * INTERVAL));
  showHistory();
}

function followPointer(element, {clientX}) {
  const {left, width} = element.getBoundingClientRect(), {start, end} = currentSpan();
  pointAt(start + (end - start) * (clientX - left) / width);
}

on('pointermove', 'point', followPointer);
on('click', 'point', followPointer);
// A touch fires `pointerout` as soon as the finger lifts, so it must not clear the cursor.
on('pointerout', 'point', (_, {pointerType}) => pointerType === 'touch' || pointAt());
on('focusout', 'point', () => state.overview && pointAt());

on('keydown', 'point', (_, event) => {
  if (event.key === 'Escape') pointAt();
  if (!(event.key in KEY_STEPS)) return;
  event.preventDefault();
  pointAt((moment ?? currentSpan().end) + KEY_STEPS[event.key]);
});

on('change', 'whose-hour', ({value}) => {
  chosen = value;
  showHistory();
});
