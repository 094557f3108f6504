// The confirmation dialog for drain, undrain, forget and flush.

import {ask} from './api.js';
import {byId, html, on, onSubmit, show} from './dom.js';
import {button, facts, note, problem} from './parts.js';
import {may, state} from './state.js';
import {printable} from './words.js';

// `subject` names the field of the request body that holds the target.
const ACTS = {
  drain: {verb: 'Drain', role: 'operate', subject: 'node', outcome: 'The drain has started.'},
  undrain: {verb: 'Undrain', role: 'operate', subject: 'node', outcome: 'The drain was canceled.'},
  forget: {verb: 'Forget', role: 'admin', subject: 'node', outcome: 'The node was removed.'},
  flush: {verb: 'Flush', role: 'admin', subject: 'tenant', outcome: 'The items were flushed.'},
};

// The open dialog's {act, target, force}, and its progress.
let current;

const titleOf = (act, target) => `${ACTS[act].verb} ${target ? printable(target, 40) : 'all items'}`;

// No button is shown to users who lack the role.
export const actButton = (act, target) => may(ACTS[act].role)
  && button('act', `${target ? ACTS[act].verb : titleOf(act)} …`, {'data-act': act, 'data-target': target,
    'aria-label': titleOf(act, target), disabled: Boolean(state.lost)});

const isReady = ({preview, typed, isSent}) =>
  preview && !preview.refusal && !isSent && (!preview.confirmation || typed === preview.confirmation);

const previewView = ({lines, refusal, command, confirmation}) => [
  refusal && html('p.bad', {role: 'alert'}, html('strong', 'Refused: '), printable(refusal)),
  facts('lines', lines.map(({label, text}) => [label, text])),
  html('small', 'Equivalent command'),
  html('div.command', html('code', {id: 'command'}, command), button('copy', current.copied ?? 'Copy')),
  confirmation && !refusal && html('label',
    'Type ', html('strong', confirmation), ' to confirm',
    html('input', {id: 'confirmation', 'data-do': 'confirm'})),
];

function nextStep({act, force, preview}) {
  if (preview.refusal) return act === 'drain' && !force && button('force', 'Preview with --force');
  return html('button.main', {class: preview.confirmation && 'grave', disabled: !isReady(current)},
    ACTS[act].verb);
}

function showDialogue() {
  const {act, target, force, preview, failure, isDone} = current;
  show(byId('act-form'),
    html('h2', {id: 'act-title'}, titleOf(act, target), force && ' (forced)'),
    !preview && !failure && note('Loading preview …'),
    isDone ? html('p', {role: 'alert'}, ACTS[act].outcome) : preview && previewView(preview),
    problem(failure),
    html('footer', button('close', current.isSent ? 'Close' : 'Cancel'),
      preview && !isDone && nextStep(current)));
}

// Applies a response to the dialog that sent the request, which another dialog may have replaced by now.
async function advance(changes) {
  const asking = current;
  showDialogue();
  Object.assign(asking, await changes.catch(error => ({failure: error.message, isSent: false})));
  if (asking !== current) return;
  showDialogue();
  byId('act').querySelector('input, [data-do="close"]').focus();
}

function begin(query) {
  current = {...query};
  advance(ask('preview', {query}).then(preview => ({preview})));
}

on('click', 'act', ({dataset: {act, target}}) => {
  begin({act, target});
  byId('act').showModal();
});

on('click', 'force', () => begin({act: current.act, target: current.target, force: true}));

on('input', 'confirm', ({value}) => {
  current.typed = value;
  showDialogue();
});

on('click', 'copy', async () => {
  getSelection().selectAllChildren(byId('command'));
  try {
    await navigator.clipboard.writeText(current.preview.command);
    current.copied = 'Copied';
  } catch {
    // Browsers deny clipboard access to pages loaded from another machine without TLS.
    current.copied = 'Selected';
  }
  showDialogue();
});

onSubmit('act-form', () => {
  if (!isReady(current)) return;
  const {act, target, force} = Object.assign(current, {isSent: true, failure: undefined});
  advance(ask(act, {body: {[ACTS[act].subject]: target, force}}).then(() => ({isDone: true})));
});
