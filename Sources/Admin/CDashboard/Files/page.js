// The script's entry point.

import {showAccess} from './access.js';
import {showApplications} from './applications.js';
import {showCacheAside} from './cache-aside.js';
import {byId} from './dom.js';
import {showEvents} from './events.js';
import {showHistory} from './history.js';
import {showKey} from './key.js';
import {connect} from './live.js';
import {showMemory} from './memory.js';
import {showNodes} from './nodes.js';
import {showRing} from './ring.js';
import {state, watch} from './state.js';
import {showTasks} from './tasks.js';
import {showTraffic} from './traffic.js';
import {showVerdict} from './verdict.js';

const FIGURES = [
  showApplications, showRing, showKey, showNodes, showTasks, showEvents, showHistory, showCacheAside, showTraffic,
  showMemory,
];

function showFigures() {
  byId('figures').hidden = !state.overview;
  if (!state.overview) return;
  for (const view of FIGURES) view();
}

watch(showVerdict, showAccess, showFigures);
// The age of the data must keep updating when no messages arrive.
setInterval(showVerdict, 1000);
connect();
