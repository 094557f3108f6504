// What cache-aside did or observed for each configured prefix, in the whole cluster.

import {byId, html, show} from './dom.js';
import {heading, row, table} from './parts.js';
import {state} from './state.js';
import {latency, printable, whole} from './words.js';

const PREFIX = {
  title: 'prefix', cell: ({prefix}) => html('code', {title: printable(prefix)}, printable(prefix, 60)), kind: 'key',
};

const PROTECTED = [
  PREFIX,
  {title: 'refills stored', cell: counts => whole(counts.refills), kind: 'roomy'},
  {title: 'stale sets stopped', cell: counts => whole(counts.staleSets)},
  {title: 'queries saved', cell: counts => whole(counts.queriesSaved)},
  {title: 'waits timed out', cell: counts => whole(counts.waitTimeouts)},
];

const OBSERVED = [
  PREFIX,
  {title: 'flags', cell: ({flags}) => flags?.join(', ') || '–'},
  {title: 'refills', cell: counts => whole(counts.refills), kind: 'roomy'},
  {title: 'stale sets', cell: counts => whole(counts.staleSets)},
  {title: 'duplicate queries', cell: counts => whole(counts.duplicateQueries)},
  {title: 'never refilled', cell: counts => whole(counts.unrefilledMisses + counts.droppedMisses), kind: 'roomy'},
  {title: 'refill p50', cell: counts => latency(counts.refillP50), kind: 'roomy'},
  {title: 'refill p99', cell: counts => latency(counts.refillP99), kind: 'roomy'},
];

function showPrefixes(id, title, columns, prefixes) {
  const section = byId(id);
  section.hidden = !prefixes;
  show(section, prefixes && [
    heading(`${title}, since each node started`),
    table(columns, prefixes.map(counts => row(columns, counts, {'data-id': counts.prefix}))),
  ]);
}

export function showCacheAside() {
  showPrefixes('cache-aside', 'Cache-aside', PROTECTED, state.overview.cacheAside);
  showPrefixes('observed', 'Observed prefixes', OBSERVED, state.overview.observations);
}
