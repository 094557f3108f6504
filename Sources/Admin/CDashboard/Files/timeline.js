// Six charts over one span of time, with a cursor that selects a time in all of them.

import {chart, isPartial, scaleFor} from './chart.js';
import {html, on} from './dom.js';
import {eventList} from './events.js';
import {requests} from './members.js';
import {note} from './parts.js';
import {state} from './state.js';
import {ago, amount, bytes, clock, duration, latency, listed, minute, ratio} from './words.js';

export const MINUTE = 60, HOUR = 3600, DAY = 86_400;
// In intervals.
const KEY_STEPS = {ArrowLeft: -1, ArrowRight: 1, PageDown: -6, PageUp: 6, Home: -Infinity, End: Infinity};
// The cursor lists the events within this share of the span, because a pointer cannot hit each interval of a day.
const REACH = 1 / 360;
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

const endOfInterval = (milliseconds, interval) => Math.ceil(milliseconds / 1000 / interval) * interval;

// The span up to now, in seconds. A shorter history is stretched to the full width. This uses the node's clock,
// because the browser's may be wrong.
export function spanOf(samples, interval, lengthMax) {
  const end = endOfInterval(state.overview.unixMilliseconds, interval);
  const known = end - (samples[0]?.unixSeconds ?? end) + interval;
  return {start: end - Math.min(lengthMax, Math.max(2, Math.ceil(known / MINUTE)) * MINUTE), end, interval};
}

export const spanTitle = ({start, end}) =>
  `Last ${{[HOUR]: 'hour', [DAY]: 'day'}[end - start] ?? duration(end - start)}`;

function figureView(name, {title, value, words}, shown, picture) {
  const {span: {start, end}, samples, moment} = picture, scale = scaleFor(samples.map(value));
  const figure = words(shown && value(shown)), when = moment ? clock(moment * 1000) : 'latest';
  return html('figure',
    html('figcaption', title),
    html('p', html('strong', figure), scale && html('small', {title: 'axis maximum'}, words(scale))),
    chart({...picture, value, scale}, {
      'data-do': name, tabindex: 0, role: 'slider', 'aria-label': title, 'aria-valuemin': start,
      'aria-valuemax': end, 'aria-valuenow': moment ?? end, 'aria-valuetext': `${when}: ${figure}`,
    }),
    html('p', html('small', end - start > DAY / 2 ? ago(start * 1000, end * 1000) : minute(start * 1000)),
      html('small', minute(end * 1000))));
}

function momentView(moment, sample, allEvents, {start, end, interval}) {
  const reach = Math.max(interval, REACH * (end - start));
  const events = allEvents.filter(event => Math.abs(endOfInterval(event.at, interval) - moment) <= reach);
  // A sample of a minute has the sums of its intervals' numbers of nodes.
  const gap = sample && isPartial(sample) && (interval < MINUTE
    ? `data from only ${sample.told} of ${sample.members} nodes` : 'data from some nodes is missing');
  return [
    html('p', listed(`At ${clock(moment * 1000)}`, !sample && 'no data', gap, !events.length && 'no events')),
    eventList(events.slice(0, EVENTS_MAX)),
    events.length > EVENTS_MAX && note(`and ${events.length - EVENTS_MAX} more`),
  ];
}

const legend = samples => note(listed('Hover over a chart or use the arrow keys', 'ticks mark events',
  samples.some(isPartial) && 'dotted line: data from some nodes is missing'));

// Returns a view with a cursor of its own. `name` is the id of its caption, and `redraw` runs when the cursor moves.
export function timeline(name, redraw) {
  // The span that was last drawn, and the end of the interval under the cursor.
  let span, moment;

  // Moves the cursor, or clears it if `seconds` is undefined.
  function pointAt(seconds) {
    const {start, end, interval} = span;
    moment = seconds && Math.min(end, Math.max(start + interval, Math.round(seconds / interval) * interval));
    // A chart also loses the focus when a redraw removes it, and redraws must not nest.
    queueMicrotask(() => state.overview && redraw());
  }

  function followPointer(element, {clientX}) {
    const {left, width} = element.getBoundingClientRect();
    pointAt(span.start + (span.end - span.start) * (clientX - left) / width);
  }

  on('pointermove', name, followPointer);
  on('click', name, followPointer);
  // A touch fires `pointerout` as soon as the finger lifts, so it must not clear the cursor.
  on('pointerout', name, (_, {pointerType}) => pointerType === 'touch' || pointAt());
  on('focusout', name, () => pointAt());
  on('keydown', name, (_, event) => {
    if (event.key === 'Escape') pointAt();
    if (!(event.key in KEY_STEPS)) return;
    event.preventDefault();
    pointAt((moment ?? span.end) + KEY_STEPS[event.key] * span.interval);
  });

  return (shownSpan, allSamples, now, events) => {
    span = shownSpan;
    const isShown = seconds => seconds > span.start && seconds <= span.end;
    const samples = allSamples.filter(sample => isShown(sample.unixSeconds));
    const marks = [...new Set(events.map(event => endOfInterval(event.at, span.interval)))].filter(isShown);
    const pointed = samples.find(sample => sample.unixSeconds === moment);
    return [
      html('div.charts', {'data-id': 'charts'},
        FIGURES.map(one => figureView(name, one, moment ? pointed : now, {samples, span, marks, moment}))),
      html('div.caption', {id: name, 'data-id': name},
        moment ? momentView(moment, pointed, events, span) : legend(samples)),
    ];
  };
}
