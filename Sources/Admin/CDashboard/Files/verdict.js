// Shows the cluster's health as the node reports it, and whether that report is stale.

import {byId, html, show} from './dom.js';
import {SILENCE_MILLISECONDS} from './live.js';
import {note} from './parts.js';
import {state} from './state.js';
import {counted, duration, listed, printable} from './words.js';

const LOOKS = {
  'ok': ['good', '✓'], 'changing': ['busy', '↻'], 'at risk': ['warn', '▲'], 'degraded': ['bad', '◆'],
  'down': ['bad', '✕'],
};
const UNKNOWN = {level: 'unknown', sentence: 'this node does not report cluster health'};

const health = () => state.overview.status.health ?? UNKNOWN;
const age = () => duration((Date.now() - state.heardAt) / 1000);
// Also checks the clock, because timers do not run while a laptop sleeps.
const isOld = () =>
  Boolean(state.lost || (state.overview && Date.now() - state.heardAt > SILENCE_MILLISECONDS));

// Renders the node's text, with quoted commands formatted as code.
const withCommands = text =>
  printable(text).split(/'(henge [^']*)'/).map((part, index) => index % 2 ? html('code', part) : part);

function verdict({level, sentence, reason, reserve, advice}, warnings = []) {
  const [tone, sign] = (!isOld() && LOOKS[level]) || ['soft', '?'];
  const others = warnings.filter(warning => warning !== `${reason}; ${advice}`);
  return html('section.card.banner', {class: tone === 'good' && others.length ? 'warn' : tone},
    html('strong.level', {class: tone}, html('span', {'aria-hidden': 'true'}, sign, ' '), isOld() ? `was ${level}` : level),
    html('div',
      html('p.sentence', withCommands(sentence)),
      reason && html('p', {'data-id': 'reason'}, withCommands(reason)),
      reserve && note('Failure tolerance: ', withCommands(reserve)),
      advice && html('p', {'data-id': 'advice'}, html('strong', 'Action: '), withCommands(advice)),
      others.map(warning => html('p.warning', html('strong.warn', '▲ Warning: '), withCommands(warning)))));
}

const notice = (tone, sentence, detail) =>
  html('section.card.banner', {class: tone}, html('div', html('p.sentence', sentence), note(detail)));

function connection() {
  const {access, overview, lost} = state;
  if (isOld()) {
    const sentence = overview ? `No connection: the data below is ${age()} old` : 'No connection';
    return notice('bad', sentence, listed(lost, 'retrying', 'every node serves this dashboard'));
  }
  if (overview) return undefined;
  if (!access || access.role) return notice('soft', 'Connecting …');
  return notice('busy', 'Sign in to see this cluster',
    withCommands("Remote access requires a token, even for reading; see 'henge token --help'"));
}

const about = ({members, replicas, node, gateways}) => listed(
  counted(members.filter(member => member.lifecycle !== 'left').length, 'node'),
  gateways ? counted(gateways, 'gateway') : undefined,
  `${counted(replicas, 'replica')} per item configured`,
  `reported by ${printable(node, 30)}${isOld() ? ` ${age()} ago` : ', live'}`);

export function showVerdict() {
  const status = state.overview?.status;
  const level = isOld() ? 'no connection' : status && health().level;
  const title = listed(level, status?.cluster, 'Henge');
  if (document.title !== title) document.title = title;
  // Screen readers announce only the level, because the summary changes constantly during a drain.
  show(byId('spoken'), level);
  show(byId('about'), html('h1', printable(status?.cluster ?? 'Henge', 40)), status && note(about(status)));
  show(byId('connection'), connection());
  show(byId('verdict'), status && verdict(health(), status.warnings));
  byId('figures').classList.toggle('old', isOld());
}
