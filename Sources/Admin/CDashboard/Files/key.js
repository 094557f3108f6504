// Looks up a key, and shows its value or why it has none.

import {onDemand, request} from './api.js';
import {byId, html, on, onSubmit, show} from './dom.js';
import {nameTag} from './members.js';
import {reasonWords} from './misses.js';
import {button, note, problem} from './parts.js';
import {may, state, update} from './state.js';
import {ago, bytes, clock, duration, escaped, listed, printable, whole} from './words.js';

export const TYPING_MILLISECONDS = 300;
const VALUE_BYTES_MAX = 2048;
// An explanation may name many flushes.
const EXPLANATION_LENGTH_MAX = 4000;

const inspect = onDemand('key');
// {key, tenant}, and `value` once the user has requested it.
let wanted = {};
let typing;

const query = () => ({key: wanted.key, tenant: wanted.tenant});
export const foundKey = () => inspect(state.access.keys && wanted.key && query(), state.overview);

function contents({silent, item}) {
  if (silent) return note('not responding');
  if (!item) return note('item not found');
  const expiry = item.secondsLeft === undefined ? 'never expires' : `expires in ${duration(item.secondsLeft)}`;
  const size = bytes(item.bytes) + (item.onDisk ? ' on disk' : '');
  return [note(item.deleted ? 'deleted' : listed(size, expiry)), note(`version ${item.version}`)];
}

const ownerLine = (owner, holder) => html('li', {'data-id': owner.name},
  owner.name === holder ? 'Primary ' : 'Replica ', nameTag(owner),
  owner.inSync ? ', in sync' : html('span.warn', ', not in sync'), contents(owner));

function valueView({data, size, readAt, failure}) {
  if (failure) return problem(failure);
  const text = new TextDecoder().decode(data).split('\n').map(escaped).join('\n');
  return html('div', html('pre', {tabindex: 0}, text),
    note(listed(`read at ${clock(readAt)}`, size > VALUE_BYTES_MAX && `truncated, ${bytes(size)} total`)));
}

const reasonView = ({reason, removedUnixMilliseconds: at, explanation = '', otherTenants}) =>
  html('p.reason', {'data-id': 'reason'},
    html('strong', reasonWords(reason)), at && ` at ${clock(at)}, ${ago(at, state.overview.unixMilliseconds)}`, '. ',
    printable(explanation, EXPLANATION_LENGTH_MAX),
    otherTenants?.length && ` Other tenants have a key of this name: ${printable(otherTenants.join(', '))}.`);

// Why a key has no item, its slice, and what each of its nodes has.
export const placeView = report => [
  report.reason && reasonView(report),
  html('p', html('code', printable(report.key, 80)), html('span.soft', ` is in slice ${whole(report.slice)}`),
    !report.holder && html('span.bad', ', which has no primary')),
  html('ul', report.owners.map(owner => ownerLine(owner, report.holder))),
];

function reportView(report) {
  const {value} = wanted, hasValue = report.owners.some(({item}) => item && !item.deleted);
  return [
    placeView(report),
    may('admin') && (hasValue || value) && button('value', value ? 'Hide value' : 'Show value'),
    value && valueView(value),
  ];
}

export function showKey() {
  if (!may('admin')) delete wanted.value;
  byId('find').hidden = !state.access.keys;
  byId('whose').hidden &&= !state.traffic?.tenants.length;
  const {report, failure} = foundKey();
  show(byId('found'), problem(failure), report && reportView(report));
}

function lookUp(key, tenant) {
  clearTimeout(typing);
  wanted = {key, tenant};
  update();
}

const lookUpTyped = () => lookUp(byId('key').value, byId('tenant').value);

async function readValue() {
  try {
    const data = await (await request('value', {query: query()})).arrayBuffer();
    return {data: data.slice(0, VALUE_BYTES_MAX), size: data.byteLength, readAt: Date.now()};
  } catch (error) {
    return {failure: error.message};
  }
}

onSubmit('find', lookUpTyped);
byId('tenant').addEventListener('change', lookUpTyped);
byId('key').addEventListener('input', () => {
  clearTimeout(typing);
  typing = setTimeout(lookUpTyped, TYPING_MILLISECONDS);
});

on('click', 'look-up', ({dataset: {key, tenant = ''}}) => {
  byId('key').value = key;
  byId('tenant').value = tenant;
  lookUp(key, tenant);
  byId('key').focus();
});

on('click', 'value', async () => {
  // The user may type another key before the response arrives.
  const asked = wanted;
  asked.value = asked.value ? undefined : await readValue();
  update();
});
