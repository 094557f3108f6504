// Formats numbers, times and untrusted text for display.

const orDash = format => value => value === undefined ? '–' : format(value);
const short = value => String(Number(value.toFixed(value < 9.95 ? 1 : 0)));

export const whole = orDash(value => value.toLocaleString('en'));
export const counted = (count, one, many = `${one}s`) => `${whole(count)} ${count === 1 ? one : many}`;
export const percent = orDash(share => `${short(share * 100)} %`);
export const ratio = orDash(share => `${(share * 100).toFixed(1)} %`);
export const latency = orDash(micros => micros < 1e6 ? `${micros / 1e3} ms` : `${micros / 1e6} s`);
export const listed = (...parts) => parts.filter(Boolean).join(' · ');

export const amount = orDash(value => {
  if (value > 0 && value < 0.05) return '<0.1';
  if (value < 999.5) return short(value);
  return value < 999_950 ? `${(value / 1e3).toFixed(1)}k` : `${(value / 1e6).toFixed(1)}M`;
});

export const bytes = orDash(value => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  for (; value >= 999.5 && units.length > 1; units.shift()) value /= 1024;
  return `${short(value)} ${units[0]}`;
});

// Formats a duration in its two largest units.
export const duration = orDash(seconds => {
  const parts = [[seconds / 86400, 'd'], [seconds / 3600 % 24, 'h'], [seconds / 60 % 60, 'min'],
    [seconds % 60, 's']].map((/** @type {any[]} */ [count, unit]) => count >= 1 && `${Math.floor(count)} ${unit}`);
  const first = parts.findIndex(Boolean);
  return first < 0 ? '0 s' : parts.slice(first, first + 2).filter(Boolean).join(' ');
});

export const ago = (milliseconds, now) => `${duration((now - milliseconds) / 1000).split(' ', 2).join(' ')} ago`;

const TIME = new Intl.DateTimeFormat('en-GB', {timeStyle: 'medium'});
const DAY = new Intl.DateTimeFormat('en-GB', {day: 'numeric', month: 'short'});

export const minute = new Intl.DateTimeFormat('en-GB', {timeStyle: 'short'}).format;

// Formats a time, with the date unless it is today.
export function clock(milliseconds) {
  const day = DAY.format(milliseconds);
  return (day === DAY.format() ? '' : `${day} `) + TIME.format(milliseconds);
}

// Cuts the middle out of a long text, because names differ at either end.
function cut(text, lengthMax) {
  const letters = [...text], half = Math.floor((lengthMax - 1) / 2);
  if (letters.length <= lengthMax) return text;
  return [...letters.slice(0, half), '…', ...letters.slice(-half)].join('');
}

// Escapes characters that are invisible or change the text direction.
export const escaped = text => text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, letter =>
  `\\u{${letter.codePointAt(0).toString(16)}}`);

export const printable = (text, lengthMax = 400) => cut(escaped(text), lengthMax);
