// The list of cluster events and operator actions.

import {byId, html, show} from './dom.js';
import {heading, more, note} from './parts.js';
import {state} from './state.js';
import {clock, printable} from './words.js';

const KEPT_MAX = 1000;
const ROWS_MAX = 6;

const repeats = times => times > 1 ? ` (${times} times)` : '';

const happened = ({member, type, detail, times}) =>
  `${member ? `${member} ` : ''}${type.replaceAll('-', ' ')}${detail ? `: ${detail}` : ''}` + repeats(times);

const done = ({what, who, from, node, result, times}) =>
  `${what}${who === '-' ? '' : ` by ${who}`} from ${from}${node ? ` via ${node}` : ''}: ${result}` + repeats(times);

// Merges events and operator actions into one list of {at, text}, newest first.
export function withEvents(known, {events, changes}) {
  const line = words => report => ({at: report.unixMilliseconds, text: printable(words(report))});
  const news = [...events.map(line(happened)), ...changes.map(line(done))].reverse();
  return [...news, ...known].sort((one, other) => other.at - one.at).slice(0, KEPT_MAX);
}

export const eventList = events => html('ul.events', events.map(({at, text}) =>
  html('li', {'data-id': `${at} ${text}`}, html('span.soft', clock(at)), html('span', text))));

export function showEvents() {
  const {events, open} = state;
  show(byId('events'),
    heading('Events', events.length > ROWS_MAX && more('events', `all ${events.length} events`)),
    events.length ? eventList(open.events ? events : events.slice(0, ROWS_MAX)) : note('No events yet.'));
}
