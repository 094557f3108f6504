// Prepares the members for the ring, the table and the charts.

import {html} from './dom.js';
import {state} from './state.js';
import {printable} from './words.js';

const COLOURS = 8;
// With more members, colours are noise, so only nodes in an unusual state get one.
const COLOURED_MEMBERS_MAX = 24;
const BY_NUMBER = new Intl.Collator('en', {numeric: true});
const colours = new Map();

export const sum = (list, value) => list.reduce((total, one) => total + (value(one) ?? 0), 0);
export const requests = rates => rates && rates.reads + rates.writes;

// A node keeps its colour when others join or leave.
function colourOf(name, tone) {
  if (state.overview.status.members.length > COLOURED_MEMBERS_MAX) return tone ?? 'grey';
  if (!colours.has(name)) colours.set(name, `c${colours.size % COLOURS}`);
  return colours.get(name);
}

// The reporting node then serves nothing, and its counts of slices are outdated.
export const lacksQuorum = () => state.overview.status.health?.level === 'down';

// Returns a short label for the state and its colour class; the normal state has no class.
function conditionOf({name, lifecycle, liveness, stopped, diskFailed, diskTier, damped, weight, impairment}) {
  if (lifecycle === 'left') return ['left', 'soft'];
  if (stopped) return ['stopped, expected back', 'busy'];
  if (liveness !== 'alive') return [liveness, liveness === 'down' ? 'bad' : 'warn'];
  if (lacksQuorum()) return name === state.overview.status.node ? ['no quorum', 'bad'] : ['reachable', 'warn'];
  if (impairment) return [`${lifecycle}, ${impairment}`, 'warn'];
  if (diskFailed) return [`${lifecycle}, disk failed`, 'warn'];
  if (['stalled', 'failing'].includes(diskTier?.state)) return [`${lifecycle}, disk ${diskTier.state}`, 'warn'];
  if (damped) return ['damped', 'warn'];
  if (lifecycle !== 'up') return [lifecycle, 'busy'];
  return [weight ? 'up' : 'witness'];
}

const isAway = ({liveness, lifecycle, stopped}) => liveness === 'down' || lifecycle === 'left' || stopped;

// Status and statistics of each member in one object, in natural order (n2 before n10).
export function members() {
  const {status, nodes} = state.overview;
  const figures = new Map(nodes.map(node => [node.name, node]));
  const copies = sum(status.members, member => isAway(member) ? 0 : member.copies);
  return status.members.toSorted((one, other) => BY_NUMBER.compare(one.name, other.name)).map(member => {
    const [condition, tone] = conditionOf(member);
    return {
      ...member, ...figures.get(member.name), condition, tone,
      isAway: isAway(member),
      // Counts all stored slices, because a draining node hands off its primaries long before its items.
      share: member.copies / (copies || 1),
      colour: colourOf(member.name, tone),
      look: isAway(member) ? 'hollow' : (member.lifecycle === 'draining' || lacksQuorum()) && 'pale',
    };
  });
}

// Omits the domain if all members share it.
export function shortName(name, lengthMax = 21) {
  const [domain] = name.match(/\.[a-z].*/i) ?? [];
  const isShared = domain && state.overview.status.members.every(member => member.name.endsWith(domain));
  return printable(isShared ? name.slice(0, -domain.length) : name, lengthMax);
}

export const nameTag = ({name, tone, look}) => html('span.name', {title: name},
  html('span.swatch', {class: [colourOf(name, tone), look]}), html('strong', shortName(name)));
