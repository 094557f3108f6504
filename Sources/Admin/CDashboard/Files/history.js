// The charts of the last hour, for the cluster or one node.

import {onDemand} from './api.js';
import {byId, html, on, show} from './dom.js';
import {members, shortName, sum} from './members.js';
import {heading, problem} from './parts.js';
import {state} from './state.js';
import {HOUR, spanOf, spanTitle, timeline} from './timeline.js';

const INTERVAL = 10;

const historyOfNode = onDemand('history');
const charts = timeline('moment', showHistory);
// The name of the selected node.
let chosen;

// A new sample replaces the known one for the same time, unless fewer members contributed to it.
export function withSamples(known, {samples}) {
  const fullestLast = [...known, ...samples].sort((one, other) =>
    one.unixSeconds - other.unixSeconds || one.told - other.told);
  return [...new Map(fullestLast.map(one => [one.unixSeconds, one])).values()].slice(-HOUR / INTERVAL);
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

const chooser = nodes => html('select', {'data-do': 'whose-hour', 'aria-label': 'Show history for'},
  html('option', {value: ''}, 'all nodes'),
  nodes.map(({name}) => html('option', {value: name, 'data-id': name}, shortName(name))));

export function showHistory() {
  const nodes = members().filter(node => node.lifecycle !== 'left');
  if (!nodes.some(node => node.name === chosen)) chosen = undefined;
  const {samples, now, failure} = source(nodes.find(node => node.name === chosen));
  const span = spanOf(state.samples, INTERVAL, HOUR);
  show(byId('history'),
    heading(spanTitle(span), chooser(nodes)),
    problem(failure),
    charts(span, samples, now, state.events));
}

on('change', 'whose-hour', ({value}) => {
  chosen = value;
  showHistory();
});
