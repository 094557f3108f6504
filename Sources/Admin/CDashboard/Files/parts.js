// Tables, bars and buttons, which all views share.

import {html, on} from './dom.js';
import {state, update} from './state.js';
import {printable} from './words.js';

export const heading = (title, ...tools) => html('div.heading', html('h2', title), tools);
export const note = (...content) => html('p.soft', content);
export const problem = text => text && html('p.bad', {role: 'alert', 'data-id': 'problem'}, printable(text));
export const button = (name, content, attributes) =>
  html('button', {type: 'button', 'data-do': name, ...attributes}, content);
export const bar = (share, label, tone) => html('progress', {value: share, 'aria-label': label, class: tone});

// Renders [label, content] pairs, and omits those without content.
export const facts = (kind, pairs) => html('dl', {class: kind}, pairs.map(([label, content]) =>
  content && html('div', {'data-id': label}, html('dt', label), html('dd', content))));

// A column is {title, cell, kind}: `cell` makes the content from a row's subject, `kind` is a class.
export const table = (columns, rows) => html('table',
  html('thead', html('tr', columns.map(({title, kind}) => html('th', {class: kind, scope: 'col'}, title)))),
  html('tbody', rows));
export const row = (columns, subject, attributes) =>
  html('tr', attributes, columns.map(({cell, kind}) => html('td', {class: kind}, cell(subject))));

// Switches between the short and the long form of a list.
export function more(list, label) {
  const isOpen = Boolean(state.open[list]);
  return button('more', isOpen ? 'show less' : label,
    {class: 'link', 'data-id': list, 'aria-expanded': `${isOpen}`});
}

on('click', 'more', ({dataset}) => update({open: {...state.open, [dataset.id]: !state.open[dataset.id]}}));
on('click', 'close', element => element.closest('dialog').close());
