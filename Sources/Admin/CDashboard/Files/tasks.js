// A bar and a report for each task.

import {onDemand} from './api.js';
import {byId, html, show} from './dom.js';
import {shortName} from './members.js';
import {bar, heading, more, note, problem} from './parts.js';
import {state} from './state.js';
import {bytes, clock, duration, listed, printable, whole} from './words.js';

const TONES = {running: 'busy', done: 'good', failed: 'bad', cancelled: 'soft'};

const allTasks = onDemand('tasks');

function standing(task, share) {
  const {secondsLeft, endedUnixMilliseconds: end} = task;
  if (task.state === 'running') {
    return listed(`${Math.floor(share * 100)} %`, secondsLeft !== undefined && `${duration(secondsLeft)} left`);
  }
  return end ? `${task.state} ${duration((state.overview.unixMilliseconds - end) / 1000)} ago` : task.state;
}

function report(task) {
  const {startedUnixMilliseconds: start, endedUnixMilliseconds: end} = task;
  return listed(
    `${whole(task.done)} of ${whole(task.total)} ${task.kind === 'restart' ? 'nodes' : 'slice replicas'}`,
    task.kind === 'restart' ? task.step && printable(task.step)
      : bytes(task.bytes) + (task.bytesPerSecond ? ` at ${bytes(task.bytesPerSecond)}/s` : ''),
    start && `started ${clock(start)}${task.by ? ` by ${printable(task.by)}` : ''}`,
    start && end && `took ${duration((end - start) / 1000)}`,
    printable(task.id));
}

function taskView(task) {
  const title = `${task.kind} ${shortName(task.node)}`;
  const share = task.state === 'done' ? 1 : task.done / (task.total || 1);
  return html('li.task', {'data-id': task.id},
    html('div', html('strong', title), bar(share, title, TONES[task.state]),
      html('span', standing(task, share))),
    task.blocked && html('p.warn', task.state === 'running' && 'blocked: ', printable(task.blocked)),
    html('small', report(task)));
}

export function showTasks() {
  // Old tasks rarely change, so they are refreshed only with the history. The overview's version of a task wins.
  const older = allTasks(state.open.tasks && {}, state.samples);
  const told = [...older.report?.tasks ?? [], ...state.overview.status.tasks];
  const tasks = [...new Map(told.map(task => [task.id, task])).values()].reverse();
  show(byId('tasks'), heading('Tasks', more('tasks', 'older tasks')), problem(older.failure),
    tasks.length ? html('ul', tasks.map(taskView))
      : note(older.report ? 'No tasks yet.' : 'No running tasks.'));
}
