// Hot keys and prefixes.

import {onDemand} from './api.js';
import {byId, html, show} from './dom.js';
import {requests} from './members.js';
import {bar, button, heading, more, note, problem, row, table} from './parts.js';
import {may, state} from './state.js';
import {amount, bytes, printable, ratio} from './words.js';

const allTraffic = onDemand('traffic');

const named = ({name, tenant}) => [
  tenant && html('span.soft', printable(tenant, 21), ' '),
  html('code', {title: printable(name)}, printable(name, 60)),
];
const isMasked = ({name}) => !may('admin') && /#[0-9a-f]{8}$/.test(name);
const keyCell = key => isMasked(key) ? named(key)
  : button('look-up', named(key), {class: 'plain', 'data-key': key.name, 'data-tenant': key.tenant});
export const groupCell = group => group.isRest ? html('span.soft', group.name) : named(group);
export const hitRatio = ({hits, reads}) => reads ? Math.min(1, hits / reads) : undefined;

const BYTES = {title: 'bytes/s', cell: one => bytes(one.bytes)};
const KEY_COLUMNS = [
  {title: 'key', cell: keyCell, kind: 'key'},
  {title: 'reads/s', cell: key => amount(key.reads)},
  {title: 'writes/s', cell: key => amount(key.writes)},
  {...BYTES, kind: 'roomy'},
];
const PREFIX_COLUMNS = [
  {title: 'prefix', cell: groupCell, kind: 'key'},
  {title: 'req/s', cell: group => amount(requests(group))},
  {title: 'hits', cell: group => ratio(hitRatio(group))},
  {cell: group => group.reads && bar(hitRatio(group), 'hits'), kind: 'roomy'},
  {...BYTES, kind: 'roomy'},
];

const prefixesOf = ({prefixes, other}) => requests(other) ? [...prefixes, {...other, isRest: true}] : prefixes;

function cards(all) {
  function card(id, title, label, columns, rowsOf) {
    /** @type {{report?: object, failure?: string}} */
    const {report = state.traffic, failure} = state.open[id] ? all : {};
    const rows = rowsOf(report).map(one =>
      row(columns, one, {'data-id': JSON.stringify([one.tenant, one.name])}));
    return html('section.card', {id}, heading(`${title}, last minute`, more(id, label)), problem(failure),
      rows.length ? table(columns, rows) : note('None in the sampled requests.'));
  }
  return [
    card('hot', 'Hot keys', 'more keys', KEY_COLUMNS, report => report.hotKeys),
    card('prefixes', 'Prefixes', 'all prefixes', PREFIX_COLUMNS, prefixesOf),
  ];
}

export function showTraffic() {
  const {access, traffic, open} = state;
  const all = allTraffic(traffic && (open.hot || open.prefixes) && {}, traffic);
  show(byId('traffic'), traffic && cards(all), !access.keys
    && html('p.card.soft', 'Keys and prefixes are shown on loopback only, unless you sign in.'));
}
