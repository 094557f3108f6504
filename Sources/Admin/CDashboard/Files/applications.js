// A row for each application, which opens its details.

import {actButton} from './acts.js';
import {onDemand} from './api.js';
import {closeDetails, detailsView, round} from './application.js';
import {byId, html, on, show} from './dom.js';
import {requests} from './members.js';
import {missCell, reasonWords} from './misses.js';
import {bar, button, facts, heading, more, note, problem, row, table} from './parts.js';
import {state} from './state.js';
import {ago, amount, bytes, latency, printable, ratio, whole} from './words.js';

const ROWS_MAX = 8;

// Unhealthy applications come first. Then the rows are in descending order of one of these, and otherwise by name.
const ORDERS = {
  requests: one => requests(one.rates),
  misses: ({rates}) => rates.reads * (1 - (rates.hitRatio ?? 1)),
  errors: one => one.rates.errors,
  memory: one => one.bytes,
  name: () => 0,
};
const BY_NAME = new Intl.Collator('en', {numeric: true});

const latest = onDemand('tenants');
// The last report stays while a request fails.
let known = {tenants: [], missingMembers: []};
// `chosen` is the name of the open application. Meanwhile the rows keep their `places`, so that its details do not jump.
let chosen, places = new Map(), order = 'requests', filter = '';

const faultNote = ({cause, hosts}) => html('small.warn.fault',
  `▲ ${reasonWords(cause)}: ${printable(hosts[0], 30)}`, hosts.length > 1 && ' and others');

const nameCell = ({name, faults = []}) => [
  button('choose-application', html('strong', printable(name, 40)),
    {class: 'plain', value: name, title: printable(name), 'aria-expanded': `${name === chosen}`}),
  faults.map(faultNote),
];

const memoryCell = ({bytes: used, reservedBytes: reserved}) => !reserved ? bytes(used)
  : [bar(Math.min(1, used / reserved), 'used share of the reservation'), ` ${bytes(used)} of ${bytes(reserved)}`];

const flushCell = ({lastFlush: flush}) => !flush ? '–' : html('span', {title: printable(flush.detail)},
  `${ago(flush.lastUnixMilliseconds ?? flush.unixMilliseconds, state.overview.unixMilliseconds)}, `,
  printable(flush.host, 17));

// Narrow screens hide the `wide` and `widest` columns, and show them in the details instead.
const COLUMNS = [
  {title: 'application', cell: nameCell},
  {title: 'req/s', cell: one => amount(requests(one.rates))},
  {title: 'hits', cell: one => ratio(one.rates.hitRatio)},
  {title: 'misses', cell: missCell, kind: 'wide left'},
  {title: 'p99', cell: one => latency(one.rates.p99), kind: 'wide'},
  {title: 'errors/s', cell: ({rates}) => html('span', {class: rates.errors > 0 && 'bad'}, amount(rates.errors))},
  {title: 'memory, reserved', cell: memoryCell, kind: 'widest left'},
  {title: 'hosts', cell: one => whole(one.hostNames.length), kind: 'wide'},
  {title: 'last flush', cell: flushCell, kind: 'widest left'},
];

const details = application => html('tr.details', {'data-id': `details ${application.name}`},
  html('td', {colspan: COLUMNS.length},
    facts('tiles', COLUMNS.filter(({kind}) => kind).map(({title, cell}) => [title, cell(application)])),
    html('div.application', detailsView(application)), actButton('flush', application.name)));

function sorted() {
  const value = ORDERS[order], place = ({name}) => chosen ? places.get(name) ?? places.size : 0;
  const all = [...known.tenants].sort((one, other) =>
    place(one) - place(other) || Number(!one.faults) - Number(!other.faults) || value(other) - value(one)
    || BY_NAME.compare(one.name, other.name));
  places = new Map(all.map(({name}, index) => [name, index]));
  return all;
}

const tools = () => [
  html('input', {'data-do': 'filter-applications', 'aria-label': 'Filter by name', placeholder: 'filter by name'}),
  html('select', {'data-do': 'order-applications', 'aria-label': 'Order of the applications'},
    Object.keys(ORDERS).map(name => html('option', {value: name, selected: name === order}, `by ${name}`))),
];

function choose(name) {
  chosen = name;
  closeDetails();
}

export function showApplications() {
  const {report, failure} = latest({}, round());
  const {tenants, missingMembers} = known = report ?? known;
  if (chosen && !tenants.some(({name}) => name === chosen)) choose();
  const matching = sorted().filter(({name}) => name === chosen || name.toLowerCase().includes(filter));
  const shown = matching.filter(({name}, index) => state.open.applications || index < ROWS_MAX || name === chosen);
  byId('applications').hidden = !tenants.length;
  show(byId('applications'), tenants.length && [
    heading('Applications', (tenants.length > ROWS_MAX || filter) && tools(),
      matching.length > ROWS_MAX && more('applications', `all ${matching.length} applications`)),
    problem(failure),
    missingMembers.length && html('p.warn', {'data-id': 'missing'},
      `No report from ${printable(missingMembers.join(', '))}: the figures are too low.`),
    !shown.length ? note('No application has such a name.') : table(COLUMNS, shown.map(one =>
      [row(COLUMNS, one, {'data-id': `row ${one.name}`}), one.name === chosen && details(one)])),
  ]);
}

on('click', 'choose-application', ({value}) => {
  choose(chosen === value ? undefined : value);
  showApplications();
});

on('input', 'filter-applications', ({value}) => {
  filter = value.trim().toLowerCase();
  showApplications();
});

on('change', 'order-applications', ({value}) => {
  order = value;
  places.clear();
  showApplications();
});
