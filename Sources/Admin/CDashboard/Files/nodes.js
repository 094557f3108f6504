// The cluster's totals, a row for each node, and the details of one.

import {actButton} from './acts.js';
import {byId, html, on, show} from './dom.js';
import {lacksQuorum, members, nameTag, requests, sum} from './members.js';
import {bar, button, facts, heading, more, note, row, table} from './parts.js';
import {may, state} from './state.js';
import {amount, bytes, counted, duration, latency, percent, printable, ratio, whole} from './words.js';

const ROWS_MAX = 10;

// The name of the node whose details are shown.
let chosen;

const memory = node => `${bytes(node.bytes)} of ${bytes(node.memory)}`;
const ownConnections = ({connections, gatewayConnections = 0}) => connections && connections - gatewayConnections;
const diskUse = disk => `${bytes(disk.bytes)} of ${bytes(disk.size)}`;

const nameCell = node => button('choose', nameTag(node),
  {class: 'plain', value: node.name, 'aria-expanded': `${node.name === chosen}`});

function stateCell({condition, tone, silent, isAway, ageMilliseconds}) {
  const age = ageMilliseconds !== undefined && `data ${duration(ageMilliseconds / 1000)} old`;
  return [html('span', {class: tone}, condition, silent && !isAway && ', no response'),
    age && html('small', age)];
}

const whilePresent = cell => node => node.isAway ? '–' : cell(node);
const memoryCell = node => [bar(node.bytes / (node.memory || 1), memory(node)), ' ', bytes(node.bytes)];
const diskCell = ({diskTier}) =>
  diskTier ? [bar(diskTier.bytes / (diskTier.size || 1), diskUse(diskTier)), ' ', bytes(diskTier.bytes)] : '–';

// Narrow screens hide the `wide` and `wider` columns; a node's details show them all.
const FIGURES = [
  {title: 'share', cell: whilePresent(node => percent(lacksQuorum() ? undefined : node.share)), kind: 'wide'},
  {title: 'memory', cell: whilePresent(memoryCell), kind: 'wide left'},
  {title: 'req/s', cell: node => amount(requests(node.rates))},
  {title: 'hits', cell: node => ratio(node.rates?.hitRatio)},
  {title: 'p99', cell: node => latency(node.rates?.p99), kind: 'wide'},
  {title: 'cpu', cell: node => percent(node.rates?.processor), kind: 'wider'},
  {title: 'clients', cell: node => whole(ownConnections(node)), kind: 'wider'},
  {title: 'uptime', cell: whilePresent(node => duration(node.uptimeSeconds)), kind: 'wider'},
];
const DISK = {title: 'disk', cell: whilePresent(diskCell), kind: 'wide left'};

// The disk's column follows the memory's, if any member has a disk tier.
const figures = () => state.overview.status.members.some(member => member.diskTier)
  ? [...FIGURES.slice(0, 2), DISK, ...FIGURES.slice(2)] : FIGURES;
const columns = () => [{title: 'node', cell: nameCell}, {title: 'state', cell: stateCell, kind: 'state'}, ...figures()];

function actFor({name, lifecycle, isAway}) {
  if (lifecycle === 'left') return undefined;
  return actButton(isAway ? 'forget' : lifecycle === 'draining' ? 'undrain' : 'drain', name);
}

const diskDetails = ({diskTier, rates}) => !diskTier ? [] : [
  ['disk size', bytes(diskTier.size)], ['disk state', printable(diskTier.state)],
  ['items on disk', whole(diskTier.items)], ['disk hits/s', amount(rates?.diskHits)],
  ['disk writes/s', bytes(rates?.diskWrittenBytes)],
];

const details = node => html('tr.details', {'data-id': 'details'}, html('td', {colspan: columns().length},
  facts('tiles', [
    ...figures().map(({title, cell}) => [title, cell(node)]),
    ['memory limit', bytes(node.memory)], ['items', whole(node.items)],
    ...diskDetails(node),
    ['errors/s', amount(node.rates?.errors)], ['round trip', latency(node.roundTripMicroseconds)],
    ['evictions/s', amount(node.rates?.evictions)], ['eviction age', duration(node.rates?.evictedAgeSeconds)],
    ['primary slices', whole(node.primaries)], ['stored slices', whole(node.copies)],
    ['weight', `${node.weight}`], ['zone', printable(node.zone)], ['client address', printable(node.client)],
  ]),
  actFor(node)));

function totals(all) {
  const {total} = state.overview, present = all.filter(node => !node.isAway);
  const silent = present.filter(node => node.silent).length;
  const atGateways = sum(present, node => node.silent ? 0 : node.gatewayConnections);
  const disks = present.map(node => node.diskTier).filter(Boolean);
  return facts('totals', [
    ['memory', memory({bytes: sum(present, node => node.bytes), memory: sum(present, node => node.memory)})],
    ['disk', disks.length > 0 && diskUse({bytes: sum(disks, disk => disk.bytes), size: sum(disks, disk => disk.size)})],
    ['items incl. replicas', amount(sum(present, node => node.items))],
    ['connections', whole(sum(present, node => node.silent ? 0 : ownConnections(node)))],
    ['connections at gateways', atGateways && whole(atGateways)],
    ['cpu', total ? `${total.processor.toFixed(2)} cores` : '–'],
    ['errors/s', amount(total?.errors)],
    ['saved by near caches', total?.nearSavedBytes >= 0 && `${bytes(total.nearSavedBytes)}/s`],
    ['excluded from rates', silent && html('span.warn', counted(silent, 'unresponsive node'))],
  ]);
}

// If the list is too long, nodes in an unusual state come first.
function shown(all) {
  if (all.length <= ROWS_MAX) return all;
  const rank = node => node.lifecycle === 'left' ? 2 : node.tone || node.silent ? 0 : 1;
  return all.toSorted((one, other) => rank(one) - rank(other)).slice(0, state.open.nodes ? Infinity : ROWS_MAX);
}

export function showNodes() {
  const all = members();
  show(byId('nodes'),
    heading('Nodes', may('operate') && note('select a node for actions'),
      all.length > ROWS_MAX && more('nodes', `all ${all.length} nodes`)),
    totals(all),
    table(columns(), shown(all).map(node => [
      row(columns(), node, {'data-id': node.id, class: node.silent && 'silent'}),
      node.name === chosen && details(node),
    ])));
}

on('click', 'choose', ({value}) => {
  chosen = chosen === value ? undefined : value;
  showNodes();
});
