// The details of one application: its charts, hosts, prefixes and events, and a field that explains a key.

import {onDemand} from './api.js';
import {html, on} from './dom.js';
import {eventList, withEvents} from './events.js';
import {TYPING_MILLISECONDS, placeView} from './key.js';
import {requests} from './members.js';
import {memoryReport, ownerOf, reservationTable, unread} from './memory.js';
import {missList, reasonWords} from './misses.js';
import {heading, more, note, problem, row, table} from './parts.js';
import {state, update} from './state.js';
import {DAY, HOUR, MINUTE, spanOf, spanTitle, timeline} from './timeline.js';
import {hitRatio} from './traffic.js';
import {amount, bytes, counted, latency, listed, printable, ratio, whole} from './words.js';

const ROWS_MAX = 5;
const ROUND_MILLISECONDS = 5000;

const [hostsOf, historyOf, eventsOf, inspect] = ['tenants', 'history', 'events', 'key'].map(onDemand);
const charts = timeline('application-moment', () => update());
// The key to explain, and the longest span of the charts in seconds.
let key, typing, length = HOUR;

// The applications' reports are not in the live stream, and are fetched again whenever this changes.
export const round = (milliseconds = ROUND_MILLISECONDS) => Math.floor(state.overview.unixMilliseconds / milliseconds);

// Drops what was fetched and typed for the application that was open.
export function closeDetails() {
  clearTimeout(typing);
  key = undefined;
  for (const resource of [hostsOf, historyOf, eventsOf, inspect]) resource(false);
}

const hostCell = ({name, address, fault}) => html('span', {title: printable(listed(name, address)), class: fault && 'warn'},
  fault && '▲ ', printable(name), fault && html('small', reasonWords(fault.cause)));

const HOST_COLUMNS = [
  {title: 'host', cell: hostCell, kind: 'key'},
  {title: 'gateway', cell: ({version}) => printable(version ?? '–', 20), kind: 'roomy'},
  {title: 'conns', cell: host => whole(host.connections)},
  {title: 'req/s', cell: host => amount(requests(host.rates))},
  {title: 'hits', cell: host => ratio(host.rates?.hitRatio)},
  {title: 'p99', cell: host => latency(host.rates?.p99), kind: 'roomy'},
  {title: 'errors/s', cell: host => amount(host.rates?.errors), kind: 'roomy'},
];
const PREFIX_COLUMNS = [
  {title: 'prefix', cell: ({name}) => html('code', {title: printable(name)}, printable(name, 60)), kind: 'key'},
  {title: 'bytes', cell: prefix => bytes(prefix.bytes)},
  {title: 'items', cell: prefix => amount(prefix.items), kind: 'roomy'},
  {title: 'reads/s', cell: prefix => amount(prefix.reads)},
  {title: 'hits', cell: prefix => ratio(hitRatio(prefix))},
];

const rowsView = columns => list => table(columns, list.map(one =>
  row(columns, one, {'data-id': JSON.stringify([one.name, one.address])})));

// A list that shows its first rows until it is opened. `list` is undefined until it has arrived.
function listView(title, list, view, emptyText, failure) {
  const name = title.toLowerCase(), id = `application-${name}`;
  return html('section', {id},
    heading(title, list?.length > ROWS_MAX && more(id, `all ${list.length} ${name}`)), problem(failure),
    list && (list.length ? view(state.open[id] ? list : list.slice(0, ROWS_MAX)) : note(emptyText)));
}

// Unhealthy hosts come first. A lost one has no statistics, but keeps its row.
function withFaults({hosts = [], faults = []} = {}) {
  const lost = faults.find(({cause}) => cause === 'lost_host')?.hosts ?? [];
  return [...lost.map(name => ({name})), ...hosts.filter(({name}) => !lost.includes(name))]
    .map(host => ({...host, fault: faults.find(fault => fault.hosts.includes(host.name))}))
    .sort((one, other) => Number(!one.fault) - Number(!other.fault));
}

function hostsView(tenant) {
  const {report, failure} = hostsOf({tenant}, round());
  const hosts = report && withFaults(report.tenants[0]);
  return listView('Hosts', hosts, rowsView(HOST_COLUMNS), 'No client is connected.', failure);
}

function prefixesView(tenant) {
  const {report, failure} = memoryReport();
  const prefixes = (report?.splitPrefixes ?? report?.prefixes)?.filter(prefix => prefix.tenant === tenant);
  return listView('Prefixes', prefixes, rowsView(PREFIX_COLUMNS), 'None among the largest of the cluster.', failure);
}

function keyView(tenant) {
  const {report, failure} = inspect(key && {key, tenant}, state.overview);
  return html('section', {id: 'application-key'}, heading('Explain a key'),
    html('input', {
      'data-do': 'explain', 'aria-label': 'Key to explain', placeholder: 'user:42', maxlength: 250,
      autocomplete: 'off', spellcheck: 'false', autocapitalize: 'off',
    }),
    html('div.found', problem(failure), report && placeView(report)));
}

const chooser = () => html('select', {'data-do': 'application-span', 'aria-label': 'Span of the charts'},
  html('option', {value: HOUR, selected: length === HOUR}, 'up to an hour'),
  html('option', {value: DAY, selected: length === DAY}, 'up to a day'));

function chartsView(application, events) {
  // The start is rounded, because another query would empty the charts until its response arrives.
  const since = round(HOUR * 1000) * HOUR - length;
  const {report, failure} = historyOf({tenant: application.name, since}, round(length / HOUR * ROUND_MILLISECONDS));
  const samples = report?.samples ?? [], span = spanOf(samples, MINUTE, length);
  return html('section', heading(`${spanTitle(span)}, by minute`, chooser()), problem(failure),
    charts(span, samples, application, events));
}

export function detailsView(application) {
  const {name: tenant, connections, items} = application, {keys} = state.access;
  const {report, failure} = eventsOf({tenant}, round());
  const events = report && withEvents([], report);
  const {tenants = [], reservations = []} = memoryReport().report ?? {};
  const stored = tenants.find(({name}) => name === tenant);
  return [
    html('div.summary', note(listed(counted(connections, 'connection'), `${amount(items)} items incl. replicas`,
      stored && `${unread(stored)} of the bytes never read`)), missList(application)),
    reservationTable(reservations.filter(one => ownerOf(one) === tenant)),
    chartsView(application, events ?? []),
    html('div.lists', hostsView(tenant), keys && prefixesView(tenant),
      listView('Events', events, eventList, 'No events yet.', failure),
      keys ? keyView(tenant) : note('Sign in to see prefixes and to explain a key.')),
  ];
}

on('input', 'explain', ({value}) => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    key = value.trim();
    update();
  }, TYPING_MILLISECONDS);
});

on('change', 'application-span', ({value}) => {
  length = Number(value);
  update();
});
