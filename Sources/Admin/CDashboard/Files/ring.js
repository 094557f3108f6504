// Draws the ring: blocks (stones) for each node's share, arrows (streams) for slices that move, and markers (lamps) for
// the owners of a key.

import {byId, show, svg} from './dom.js';
import {foundKey} from './key.js';
import {lacksQuorum, members, requests, shortName, sum} from './members.js';
import {state} from './state.js';
import {amount, bytes, counted, percent} from './words.js';

// Angles are in radians, clockwise from the top; lengths are in SVG units, and the picture is 360 wide.
const TURN = 2 * Math.PI;
const INNER = 116, OUTER = 148, LABELS = 164;
const STONE_ANGLE = TURN / 24;
const LETTER_WIDTH = 7.5;
const STREAM_WIDTH_MIN = 1.2, STREAM_WIDTH_MAX = 6;
// Keeps a slow transfer thin, even if it is the fastest one.
const WIDEST_BYTES_PER_SECOND_MIN = 1 << 20;

const point = (angle, radius) => [Math.sin(angle), -Math.cos(angle)].map(part => (part * radius).toFixed(1));
const degrees = angle => (angle * 360 / TURN).toFixed(1);
const shortestWay = (from, to) => (to - from + 1.5 * TURN) % TURN - TURN / 2;

// An absent member leaves a gap in proportion to its weight. A nearly empty member gets a minimum arc.
function layOut() {
  const all = members().filter(member => member.weight > 0 && member.lifecycle !== 'left');
  const due = member => member.weight / sum(all, one => one.weight);
  const present = all.filter(member => !member.isAway);
  const held = member => Math.max(member.share, due(member) / 12);
  const scale = sum(present, due) / sum(present, held);
  let end = 0;
  return all.map(member => {
    const start = end, angle = TURN * (member.isAway ? due(member) : held(member) * scale);
    end += angle;
    return {...member, start, angle, middle: start + angle / 2};
  });
}

const stone = (from, to) => `M${point(from, OUTER)}A${OUTER} ${OUTER} 0 0 1 ${point(to, OUTER)}`
  + `L${point(to, INNER)}A${INNER} ${INNER} 0 0 0 ${point(from, INNER)}Z`;
const describe = run => `${run.name} ${run.condition}${run.isAway || lacksQuorum() ? '' : `, ${percent(run.share)}`}`;

// The gap between two nodes is wider than that between stones, so they are told apart without colours.
function stones(run) {
  const count = Math.max(1, Math.round(run.angle / STONE_ANGLE));
  const margin = Math.min(0.02, run.angle / 14), joint = margin / 2.5, step = (run.angle - 2 * margin) / count;
  const starts = Array.from({length: count}, (_, index) => run.start + margin + index * step);
  const d = starts.map(start => stone(start + joint, start + step - joint)).join('');
  return svg('path.stones', {'data-id': run.name, class: [run.colour, run.look], d},
    svg('title', describe(run)));
}

// Short names are horizontal; longer ones are rotated to follow the ring.
function label({run, text}) {
  const turned = text.length <= 4 ? 0 : run.middle + (Math.cos(run.middle) < 0 ? TURN / 2 : 0);
  const transform = `translate(${point(run.middle, LABELS)}) rotate(${degrees(turned)})`;
  return svg('text.label', {transform, class: run.tone}, text);
}

// Places as many labels as fit: first the key's owners, then nodes in an unusual state.
function labels(runs, owners) {
  const rank = run => owners.includes(run) ? 0 : run.tone ? 1 : 2;
  const placed = [];
  for (const run of runs.toSorted((one, other) => rank(one) - rank(other))) {
    const text = shortName(run.name, 15), reach = (text.length + 1) * LETTER_WIDTH / 2 / LABELS;
    const isClear = other => Math.abs(shortestWay(run.middle, other.run.middle)) >= reach + other.reach;
    if (placed.every(isClear)) placed.push({run, text, reach});
  }
  return placed.map(label);
}

// Spreads the ends of a node's arrows along its arc, ordered by their other ends, so that few arrows cross.
function mouth(run, flow, flows) {
  const farEnd = ({from, to}) => ((from === run ? to : from).middle - run.middle + TURN) % TURN;
  const own = flows.filter(({from, to}) => from === run || to === run)
    .sort((one, other) => farEnd(other) - farEnd(one) || (one.from === run ? -1 : 1));
  return run.start + run.angle * (own.indexOf(flow) + 1) / (own.length + 1);
}

// A curved arrow; the farther apart its ends are, the closer it bends to the centre.
function stream(flow, flows) {
  const {from, to, bytesPerSecond} = flow, start = mouth(from, flow, flows), end = mouth(to, flow, flows);
  const bend = 92 - 14 * Math.abs(shortestWay(start, end));
  const d = `M${point(start, INNER - 2)}C${point(start, bend)} ${point(end, bend)} ${point(end, INNER - 11)}`;
  const fastest = Math.max(WIDEST_BYTES_PER_SECOND_MIN, ...flows.map(one => one.bytesPerSecond));
  const width = Math.max(STREAM_WIDTH_MIN, STREAM_WIDTH_MAX * bytesPerSecond / fastest), wing = 3 + width / 2;
  return svg('g.stream', {'data-id': `${from.name} ${to.name}`, class: from.colour},
    svg('title', `${from.name} to ${to.name}: ${bytes(bytesPerSecond)}/s`),
    svg('path.bow', {d, 'stroke-width': width.toFixed(1)}),
    svg('path', {d: `M0 ${2 - INNER}l${wing} 9h${-2 * wing}Z`, transform: `rotate(${degrees(end)})`}));
}

function streams(named) {
  const {transfers, status: {ring: {slices}}} = state.overview;
  // Rates cover the last few seconds, so they stay above zero after the rebalance has ended.
  if (slices.settled === slices.total) return [];
  const flows = transfers.map(one => ({...one, from: named(one.from), to: named(one.to)}))
    .filter(({from, to}) => from && to);
  return flows.map(flow => stream(flow, flows));
}

const lamp = (run, isHolder) => svg('g.lamp',
  {'data-id': run.name, class: isHolder ? 'holder' : 'copy',
    transform: `translate(${point(run.middle, (INNER + OUTER) / 2)})`},
  svg('circle', {r: isHolder ? 12 : 10}), svg('text', isHolder ? 'P' : 'R'));

function middle() {
  const {total, status: {ring: {slices}}} = state.overview;
  const [count, words] = [[slices.unavailable, 'without a primary'], [slices.short, 'under-replicated'],
    [slices.moving, 'rebalancing']].find(([count]) => count) ?? [];
  return svg('g',
    svg('circle.clearing', {r: 64}),
    svg('text.rate', {y: count ? -20 : -6}, amount(requests(total))),
    svg('text.soft', {y: count ? 2 : 16}, 'requests/s'),
    count && [svg('text', {y: 24}, counted(count, 'slice')), svg('text', {y: 39}, words)]);
}

export function showRing() {
  const runs = layOut(), named = name => runs.find(run => run.name === name);
  const key = foundKey().report;
  const owners = key?.owners.map(owner => named(owner.name)).filter(Boolean) ?? [];
  byId('ring').setAttribute('aria-label', runs.map(describe).join('; '));
  show(byId('ring'), runs.map(stones), labels(runs, owners), streams(named), middle(),
    owners.map(run => lamp(run, run.name === key.holder)));
}
