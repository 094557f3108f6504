// Requests to the node, with the token.

import {update} from './state.js';

const TOKEN = 'henge-token';
const PATIENCE_MILLISECONDS = 30_000;

export const keptToken = () => sessionStorage.getItem(TOKEN);
export const keepToken = token => sessionStorage.setItem(TOKEN, token);
export const dropToken = () => sessionStorage.removeItem(TOKEN);

// Sends a POST if there is a body. Throws an error whose message can be shown to the user.
/**
 * @param {string} resource
 * @param {{query?: object, body?: object, token?: string, signal?: AbortSignal}} options
 */
export async function request(resource, {query = {}, body, token = keptToken(), signal} = {}) {
  const pairs = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  const answer = await fetch(`v1/${resource}${pairs && '?'}${pairs}`, {
    method: body ? 'POST' : 'GET',
    headers: {...token && {authorization: `Bearer ${token}`}, ...body && {'content-type': 'application/json'}},
    body: JSON.stringify(body),
    // @ts-ignore: TypeScript 4.8 lacks AbortSignal.timeout, and its declaration cannot be extended.
    signal: signal ?? AbortSignal.timeout(PATIENCE_MILLISECONDS),
  }).catch(() => { throw new Error('the node is not responding'); });
  if (answer.ok) return answer;
  const problem = await answer.json().catch(() => ({}));
  throw new Error(problem.detail ?? `the request failed with HTTP status ${answer.status}`);
}

export const ask = async (resource, options) => (await request(resource, options)).json();

// Fetches a resource that the live stream lacks. The returned function gives {report}, {failure}, or {} while it waits.
// It fetches again whenever `round` is a different value, and drops the result when `query` is false.
export function onDemand(resource) {
  let current = {};
  async function renew(question, query, round) {
    Object.assign(question, {round, isUnderWay: true});
    question.result = await ask(resource, {query})
      .then(report => ({report}), error => ({failure: error.message}));
    question.isUnderWay = false;
    update();
  }
  return (query, round) => {
    const text = JSON.stringify(query);
    if (text !== current.text) current = {text};
    if (query && round !== current.round && !current.isUnderWay) renew(current, query, round);
    return current.result ?? {};
  };
}
