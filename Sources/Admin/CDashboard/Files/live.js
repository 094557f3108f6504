// Reads the `/v1/live` stream, and reconnects when it is lost.

import {ask, dropToken, keptToken, request} from './api.js';
import {withEvents} from './events.js';
import {withSamples} from './history.js';
import {NOTHING_TOLD, state, update} from './state.js';

// Three update intervals of the stream, plus a margin.
export const SILENCE_MILLISECONDS = 7000;
const RETRY_MILLISECONDS = 2000;

// How each kind of message changes the state. On a connection, the first of a kind is complete, and later ones carry
// what is new.
const CHANGES = {
  overview: overview => ({overview, heardAt: Date.now(), lost: undefined}),
  traffic: traffic => ({traffic}),
  events: (list, isFirst) => ({events: withEvents(isFirst ? [] : state.events, list)}),
  history: (report, isFirst) => ({samples: withSamples(isFirst ? [] : state.samples, report)}),
};

let connection, timer;

// One timer serves as either the read timeout or the retry delay.
function after(milliseconds, action) {
  clearTimeout(timer);
  timer = setTimeout(action, milliseconds);
}

function retry(reason) {
  connection.abort();
  after(RETRY_MILLISECONDS, connect);
  update({lost: reason});
}

// A hung node or a pulled cable does not close the connection, so a timeout is needed.
const expectBytes = () => after(SILENCE_MILLISECONDS, () => retry('the node is not responding'));

// Server-sent events, read by hand since EventSource cannot send a token.
async function* messages(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const {done, value} = await reader.read().catch(() => ({done: true}));
    if (done) throw new Error('the connection was closed');
    expectBytes();
    const blocks = (rest + value).split('\n\n');
    rest = blocks.pop();
    for (const block of blocks) {
      const [, name, data] = block.match(/^event: (\w+)\ndata: (.*)$/s) ?? [];
      if (name in CHANGES) yield [name, JSON.parse(data)];
    }
  }
}

// Drops a revoked token, because retrying it would count as guessing.
async function askAccess(signal) {
  const access = await ask('access', {signal});
  if (access.who || !keptToken()) return access;
  dropToken();
  return {...await ask('access', {signal}), isRevoked: true};
}

async function follow(signal) {
  const access = await askAccess(signal);
  if (!access.role) {
    clearTimeout(timer);
    return update({...NOTHING_TOLD, access, lost: undefined});
  }
  update({access, traffic: access.keys ? state.traffic : undefined});
  const seen = new Set();
  for await (const [name, report] of messages(await request('live', {signal}))) {
    update(CHANGES[name](report, !seen.has(name)));
    seen.add(name);
  }
}

// Reconnects as the user who is now signed in.
export function connect() {
  connection?.abort();
  connection = new AbortController();
  const {signal} = connection;
  expectBytes();
  follow(signal).catch(error => signal.aborted || retry(error.message));
}
