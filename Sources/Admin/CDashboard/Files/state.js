// What is known, and who is told when that changes.

// What the node has told, before it has. The reports are those of ops/api.json.
export const NOTHING_TOLD = {overview: undefined, traffic: undefined, samples: [], events: []};

export const state = {
  ...NOTHING_TOLD,
  access: undefined,
  heardAt: undefined,  // when the overview came, by this browser's clock
  lost: undefined,     // why nothing comes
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
