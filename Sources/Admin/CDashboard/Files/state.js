// The dashboard's state, and the views that are redrawn when it changes.

// The state before the node has sent anything. ops/api.json defines the reports.
export const NOTHING_TOLD = {overview: undefined, traffic: undefined, samples: [], events: []};

export const state = {
  ...NOTHING_TOLD,
  access: undefined,
  heardAt: undefined,  // when the last overview arrived, by this browser's clock
  lost: undefined,     // why the connection is lost
  open: {},            // which lists are shown in full, by name
};

const views = [];
export const watch = (...more) => views.push(...more);

export function update(changes) {
  Object.assign(state, changes);
  for (const view of views) view();
}

const ROLES = ['read', 'operate', 'admin'];
export const may = role => ROLES.indexOf(state.access?.role) >= ROLES.indexOf(role);
