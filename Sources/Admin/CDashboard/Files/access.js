// Signing in and out.

import {ask, dropToken, keepToken} from './api.js';
import {byId, html, on, onSubmit, show} from './dom.js';
import {connect} from './live.js';
import {button} from './parts.js';
import {state, update} from './state.js';
import {listed, printable} from './words.js';

function visitor({who, role, tokens, isRevoked}) {
  if (who) return listed(printable(who, 40), role);
  if (isRevoked) return 'your token is no longer valid';
  return role && (tokens ? 'read-only' : 'read-only: no tokens are configured');
}

export function showAccess() {
  const {access} = state, inOrOut = {'data-id': 'door'};  // one element for both buttons, so that it keeps the focus
  show(byId('access'), access && [
    html('span.soft', visitor(access)),
    access.who ? button('sign-out', 'Sign out', inOrOut)
      : access.tokens && button('sign-in', 'Sign in', inOrOut),
  ]);
}

on('click', 'sign-in', () => byId('sign-in').showModal());

on('click', 'sign-out', () => {
  dropToken();
  // Show the sign-out at once, because the node may be unreachable.
  update({access: {tokens: true}, traffic: undefined});
  connect();
});

onSubmit('sign-in', async () => {
  const token = byId('token').value.trim();
  try {
    if (!(await ask('access', {token})).who) throw new Error('sign-in failed: no such token on this node');
    keepToken(token);
    byId('sign-in').close();
    connect();
  } catch (error) {
    show(byId('sign-in-problem'), error.message);
    byId('token').select();
  }
});

byId('sign-in').addEventListener('close', () => {
  byId('token').value = '';
  show(byId('sign-in-problem'));
});
