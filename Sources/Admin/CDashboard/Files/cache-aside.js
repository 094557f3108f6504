// What cache-aside did for each configured prefix, in the whole cluster.

import {byId, html, show} from './dom.js';
import {heading, row, table} from './parts.js';
import {state} from './state.js';
import {printable, whole} from './words.js';

const COLUMNS = [
  {title: 'prefix', cell: ({prefix}) => html('code', {title: printable(prefix)}, printable(prefix, 60)), kind: 'key'},
  {title: 'refills stored', cell: counts => whole(counts.refills), kind: 'roomy'},
  {title: 'stale sets stopped', cell: counts => whole(counts.staleSets)},
  {title: 'queries saved', cell: counts => whole(counts.queriesSaved)},
  {title: 'waits timed out', cell: counts => whole(counts.waitTimeouts)},
];

export function showCacheAside() {
  const {cacheAside} = state.overview;
  const section = byId('cache-aside');
  section.hidden = !cacheAside;
  show(section, cacheAside && [
    heading('Cache-aside, since each node started'),
    table(COLUMNS, cacheAside.map(counts => row(COLUMNS, counts, {'data-id': counts.prefix}))),
  ]);
}
