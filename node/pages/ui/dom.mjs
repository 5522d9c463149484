// Builds and updates DOM elements. All text is inserted as text; nothing here parses HTML.

const EVENTS = ["onclick", "onkeydown", "oninput", "onsubmit", "onchange"];

// h("a", {href: "#/keys", class: "quiet"}, "Keys", ...): children are texts, elements, lists of
// them, or null and false for nothing. Attributes that are null or false are left out.
export function h(name, attributes = {}, ...children) {
    const svg = name === "svg" || name === "path" || name === "circle";
    const element = svg
        ? document.createElementNS("http://www.w3.org/2000/svg", name)
        : document.createElement(name);
    for (const [key, value] of Object.entries(attributes)) {
        if (EVENTS.includes(key)) {
            element[key] = value;
        } else if (value !== null && value !== undefined && value !== false) {
            element.setAttribute(key, value === true ? "" : value);
        }
    }
    for (const child of children.flat(Infinity)) {
        if (child !== null && child !== undefined && child !== false) {
            element.append(child);
        }
    }
    return element;
}

function syncElement(old, now) {
    for (const {name} of [...old.attributes]) {
        if (!now.hasAttribute(name)) {
            old.removeAttribute(name);
        }
    }
    for (const {name, value} of now.attributes) {
        if (old.getAttribute(name) !== value) {
            old.setAttribute(name, value);
        }
    }
    for (const event of EVENTS) {
        old[event] = now[event];
    }
    if (!now.hasAttribute("data-own")) {
        // an element with data-own manages its own children
        fill(old, [...now.childNodes]);
    }
}

const isAlike = (old, now) =>
    old.nodeName === now.nodeName &&
    (old.nodeType !== Node.ELEMENT_NODE ||
        old.getAttribute("data-key") === now.getAttribute("data-key"));

// Updates an element's children to match these and reuses existing nodes, so that focus, selection
// and the screen reader's position survive an update. Children with a data-key are matched at any
// position.
export function fill(parent, children) {
    const keyed = new Map();
    for (const child of parent.children) {
        if (child.hasAttribute("data-key")) {
            keyed.set(child.getAttribute("data-key"), child);
        }
    }
    let at = parent.firstChild;
    for (const now of children
        .flat(Infinity)
        .filter((child) => child !== null && child !== false)) {
        const node = typeof now === "object" ? now : document.createTextNode(now);
        const key = node.nodeType === Node.ELEMENT_NODE ? node.getAttribute("data-key") : null;
        const known = key === null ? at : keyed.get(key);
        if (!known || !isAlike(known, node)) {
            parent.insertBefore(node, at);
            continue;
        }
        if (known !== at) {
            parent.insertBefore(known, at);
        } else {
            at = at.nextSibling;
        }
        if (known.nodeType === Node.ELEMENT_NODE) {
            syncElement(known, node);
        } else if (known.data !== node.data) {
            known.data = node.data;
        }
    }
    while (at) {
        const next = at.nextSibling;
        at.remove();
        at = next;
    }
}
