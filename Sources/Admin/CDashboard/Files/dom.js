// Creates and updates DOM elements.

/** @returns {any} an element whose kind the caller knows */
export const byId = id => document.getElementById(id);

// Lists may be nested, and `condition && part` may leave a part out.
const present = parts => parts.flat(Infinity).filter(Boolean);

// All content enters the document here, and strings become text nodes, so no string is parsed as markup.
function fill(element, classes, content) {
  const attributes = content[0]?.constructor === Object ? content.shift() : {};
  const names = present([classes, attributes.class]).join(' ');
  for (const [name, value] of Object.entries({...attributes, class: names || false})) {
    if (value !== false && value !== undefined) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...present(content));
  return element;
}

const maker = namespace => (selector, ...content) => {
  const [tag, ...classes] = selector.split('.');
  return fill(document.createElementNS(namespace, tag), classes, content);
};

// As in html('td.soft', {colspan: 2}, 'text', child); the attributes may be left out.
export const html = maker('http://www.w3.org/1999/xhtml');
export const svg = maker('http://www.w3.org/2000/svg');

// Sets an element's content by changing only what differs, which preserves focus and selection. Children that are
// added, removed or reordered need a `data-id`.
export function show(element, ...content) {
  const hadFocus = element.contains(document.activeElement);
  patchChildren(element, [...fill(html('div'), [], content).childNodes]);
  if (hadFocus && !element.contains(document.activeElement)) element.focus({preventScroll: true});
}

const identity = node => `${node.nodeName} ${node.dataset?.id ?? node.dataset?.do ?? ''}`;
const isInUse = node => node.contains(document.activeElement) || node.contains(getSelection().anchorNode);

function patchChildren(parent, models) {
  const unused = Map.groupBy(parent.childNodes, identity);
  const children = models.map(model => patch(unused.get(identity(model))?.shift(), model));
  for (const node of [...unused.values()].flat()) node.remove();
  let place = parent.firstChild;
  for (const child of children) {
    // Moving a DOM node loses its focus and selection, so move the others around it instead.
    if (child === place || (child.parentNode === parent && isInUse(child) && follows(child, place))) {
      place = child.nextSibling;
    } else {
      parent.insertBefore(child, place);
    }
  }
}

const follows = (node, other) => other?.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING;

function patch(node, model) {
  if (!node) return model;
  if (node.isEqualNode(model)) return node;
  if (node instanceof Text) return patchText(node, model.data);
  for (const name of node.getAttributeNames()) if (!model.hasAttribute(name)) node.removeAttribute(name);
  for (const {name, value} of model.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  patchChildren(node, [...model.childNodes]);
  return node;
}

// Replaces only the changed part of a text, so that a selection before or after it is preserved.
function patchText(node, text) {
  const shared = Math.min(node.length, text.length);
  let head = 0, tail = 0;
  while (head < shared && node.data[head] === text[head]) head++;
  while (head + tail < shared && node.data.at(-1 - tail) === text.at(-1 - tail)) tail++;
  node.replaceData(head, node.length - head - tail, text.slice(head, text.length - tail));
  return node;
}

// Listens to all elements with `data-do="NAME"`, also future ones. The handler gets element and event.
export function on(type, name, handler) {
  document.addEventListener(type, event => {
    const element = event.target.closest?.(`[data-do="${name}"]`);
    if (element) handler(element, event);
  });
}

export function onSubmit(id, handler) {
  byId(id).addEventListener('submit', event => {
    event.preventDefault();
    handler();
  });
}
