// Views describe elements with h, and render changes the document to match. Existing elements are kept, so that the
// focus, a selection and typed text survive an update. Strings only ever become text nodes and attribute values.

// h describes an element, as in h("a.link", { href }, "text"). The attributes are optional. "key" identifies the
// element among its siblings. Children may be nested lists; false, null, undefined and "" are left out.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const { key, ...attributes } = children[0]?.constructor === Object && !children[0].tag ? children.shift() : {};
  if (classes.length > 0) attributes.class = classes.join(" ");
  return { tag, key, attributes, children };
}

const rendered = new WeakMap(); // the id and the attributes of each node

export function render(parent, ...children) {
  const wanted = new Map();
  children.flat(Infinity).forEach((child, place) => {
    if (child || child === 0) wanted.set(`${child.tag} ${child.key ?? place}`, child);
  });
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    const id = rendered.get(node)?.id;
    if (wanted.has(id)) kept.set(id, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [id, child] of wanted) {
    const node = kept.get(id) ?? (child.tag ? create(child.tag, parent) : new Text());
    if (child.tag) {
      setAttributes(node, rendered.get(node)?.attributes ?? {}, child.attributes);
      render(node, child.children);
    } else if (node.data !== String(child)) {
      node.data = child;
    }
    rendered.set(node, { id, attributes: child.attributes });
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

const create = (tag, parent) =>
  document.createElementNS(tag === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI, tag);

function setAttributes(element, before, now) {
  for (const name of Object.keys({ ...before, ...now })) {
    const value = now[name] ?? false;
    if (value === (before[name] ?? false)) continue;
    if (name.startsWith("on")) element[name] = value;
    else if (name === "style") element.style.cssText = value; // the page's policy forbids the attribute
    else if (value === false) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}
