// The view of a directory: its recent changes and their authors.

import {nameOf} from "./bytes.mjs";
import {drawChanges, drawOmitted, readChanges} from "./changes.mjs";
import {h} from "./dom.mjs";
import {keyPath} from "./parts.mjs";
import {prefixEnd, within} from "./ranges.mjs";

const SHOWN = 50;

// "/app/conf/x" as links to /app/ and conf/, and the last part.
export function drawPath(path) {
    const parts = path.match(/^\/?[^/]*\/?|[^/]*\/|[^/]+$/g) || [];
    let at = 0;
    return parts.filter(Boolean).map((part) => {
        at += part.length;
        const name = nameOf(part);
        return at < path.length ? h("a", {href: keyPath(path.slice(0, at))}, name) : name;
    });
}

export function folder(path, ranges) {
    let changes = null;
    const readable = () => within(ranges(), path, prefixEnd(path));

    return {
        key: path,
        touches: (key) => key.startsWith(path),
        async read() {
            changes = await readChanges(readable(), path);
        },
        draw: () => [
            h("h1", {class: "name"}, path === "" ? "All keys" : drawPath(path)),
            h("h2", {}, "Recent changes"),
            drawOmitted(readable()),
            changes ? drawChanges(changes, SHOWN, path) : h("p", {class: "quiet"}, "Loading ..."),
        ],
    };
}
