// An application's misses by reason.

import {html, svg} from './dom.js';
import {sum} from './members.js';
import {amount, percent, printable} from './words.js';

const COLOURS = new Map(Object.entries(
  {expired: 'c0', evicted: 'c1', deleted: 'c4', flushed: 'c5', too_large: 'c3', lost: 'c7'}));

export const reasonWords = reason => printable(reason.replaceAll('_', ' '), 20);

// The most frequent reason first. A share is of all reads.
function reasonsOf({missReasons = {}, rates}) {
  const pairs = Object.entries(missReasons).sort(([, one], [, other]) => other - one);
  const total = sum(pairs, ([, rate]) => rate), missed = 1 - (rates.hitRatio ?? 1);
  return pairs.map(([name, rate]) =>
    ({words: reasonWords(name), rate, share: missed * rate / total, colour: COLOURS.get(name) ?? 'grey'}));
}

// A stacked bar that is as long as the share of reads that miss, and the most frequent reason in words.
export function missCell(application) {
  const reasons = reasonsOf(application), said = reasons.map(({share, words}) => `${percent(share)} ${words}`);
  if (!reasons.length) return '–';
  const parts = reasons.map(({share, colour}, index) =>
    svg('rect', {class: colour, x: sum(reasons.slice(0, index), one => one.share), width: share, height: 1}));
  return html('span', {title: said.join(', ')},
    svg('svg.stack', {viewBox: '0 0 1 1', preserveAspectRatio: 'none', 'aria-hidden': 'true'}, parts), said[0]);
}

export const missList = application => html('ul.reasons', reasonsOf(application).map(({words, rate, colour}) =>
  html('li', {'data-id': words}, html('span.swatch', {class: colour}), `${words} ${amount(rate)}/s`)));
