// What fills the cache, and the hit ratio at other capacities.

import {actButton} from './acts.js';
import {onDemand} from './api.js';
import {byId, html, show, svg} from './dom.js';
import {bar, heading, more, note, problem, row, table} from './parts.js';
import {state} from './state.js';
import {groupCell, hitRatio} from './traffic.js';
import {amount, bytes, duration, listed, percent, printable, ratio} from './words.js';

const ROWS_MAX = 8;
// A smaller gain from compression is not worth its CPU time.
const GAIN_MIN = 1.1;
// The size of the curve's chart, and the smallest range of hit ratios that its y axis spans.
const WIDTH = 340, TOP = 26, BOTTOM = 106, RANGE_MIN = 0.05;

const latest = onDemand('memory');
// The report is refreshed with each traffic report, which needs the same permission.
export const memoryReport = () => latest(state.traffic && {}, state.traffic);

export const unread = group => percent(group.bytes ? group.unreadBytes / group.bytes : undefined);

function prefixTable(rows, total) {
  const columns = [
    {title: 'prefix', cell: groupCell, kind: 'key'},
    {title: 'bytes', cell: group => bytes(group.bytes)},
    {cell: group => total.bytes && bar(group.bytes / total.bytes, 'share of the bytes'), kind: 'wide'},
    {title: 'items', cell: group => amount(group.items), kind: 'roomy'},
    {title: 'never read', cell: unread},
    {title: 'hits', cell: group => ratio(hitRatio(group)), kind: 'roomy'},
  ];
  const shown = rows.filter((group, index) => state.open.memory || group.isRest || index < ROWS_MAX);
  return rows.length && table(columns, shown.map(group =>
    row(columns, group, {'data-id': JSON.stringify([group.tenant, group.name])})));
}

// The application that a reservation belongs to, if any. Its details show the reservation.
export const ownerOf = ({name}) => name.match(/^(?:tenant|sessions):(.*)/)?.[1];

export function reservationTable(rows) {
  const columns = [
    {title: 'reservation', cell: one => printable(one.name), kind: 'key'},
    {title: 'reserved', cell: one => bytes(one.reservedBytes)},
    {cell: one => bar(Math.min(1, one.usedBytes / one.reservedBytes), 'used share of the reservation'), kind: 'wide'},
    {title: 'used', cell: one => bytes(one.usedBytes)},
    {title: 'evicts at age', cell: one => duration(one.evictionAgeSeconds)},
  ];
  return rows.length && table(columns, rows.map(one => row(columns, one, {'data-id': `reservation ${one.name}`})));
}

function compression({total, plainBytes, compressedBytes}) {
  const present = plainBytes / total.bytes, possible = plainBytes / compressedBytes;
  if (present >= GAIN_MIN) return `Compression lets the memory hold ${present.toFixed(1)} times the items.`;
  if (possible < GAIN_MIN) return 'Compression would hardly shrink the sampled values.';
  return `With compression, a full cache holds up to ${possible.toFixed(1)} times the items.`;
}

function contents(report) {
  const {total, splitPrefixes: prefixes = report.prefixes, other, reservations = [], onDisk, missingMembers} = report;
  const size = group => `${amount(group.items)} items in ${bytes(group.bytes)}`;
  return [
    note(listed(`${size(total)}, without replicas`, onDisk.items && `${size(onDisk)} on disk`)),
    missingMembers.length
      && html('p.warn', `No report from ${printable(missingMembers.join(', '))}: the figures are extrapolated.`),
    prefixTable(other.items ? [...prefixes, {...other, isRest: true}] : prefixes, total),
    reservationTable(reservations.filter(one => !ownerOf(one))),
    total.bytes && note(compression(report)),
  ];
}

function curveView({curve, memoryBytes, warmingUp}) {
  const ratios = curve.map(point => point.hitRatio), most = Math.max(...ratios);
  const range = Math.max(RANGE_MIN, most - Math.min(...ratios));
  const points = curve.map((point, index) => ({
    x: WIDTH * (index + 0.5) / curve.length,
    y: TOP + (BOTTOM - TOP) * (most - point.hitRatio) / range,
    name: point.factor === 1 ? 'now' : `${point.factor}×`,
    hits: ratio(point.hitRatio),
    size: bytes(point.factor * memoryBytes),
  }));
  const label = points.map(({size, hits}) => `${hits} with ${size}`).join(', ');
  return svg('svg.curve', {viewBox: `0 0 ${WIDTH} ${BOTTOM + 50}`, role: 'img', 'aria-label': label},
    svg('path.grid', {d: `M0 ${BOTTOM + 12}H${WIDTH}`}),
    svg('path.line', {class: warmingUp && 'partial', d: `M${points.map(({x, y}) => `${x} ${y}`).join('L')}`}),
    points.map(({x, y, name, hits, size}) => [
      svg('circle.c0', {cx: x, cy: y, r: name === 'now' ? 5 : 3}),
      svg('text', {x, y: y - 17}, hits),
      svg('text', {x, y: BOTTOM + 24}, name),
      svg('text.soft', {x, y: BOTTOM + 40}, size),
    ]));
}

const prediction = report => !report.curve.length ? note('Warming up: too few reads so far.') : [
  curveView(report),
  note(`From ${amount(report.curveReads)} reads in the last ${duration(Math.max(1, report.curveSeconds))}.`,
    report.warmingUp && ' Warming up: the real differences may be larger.'),
];

export function showMemory() {
  const {report, failure} = memoryReport();
  const isLong = report && (report.splitPrefixes ?? report.prefixes).length > ROWS_MAX;
  byId('memory').hidden = !report && !failure;
  show(byId('memory'),
    html('section.card', heading('Hit ratio by capacity'), report && prediction(report)),
    html('section.card', heading('What fills the memory', isLong && more('memory', 'all rows')), problem(failure),
      report && contents(report), actButton('flush')));
}
