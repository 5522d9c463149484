// Shows keys as a tree, split at slashes. Only expanded directories are read, a page at a time.

import {nameOf} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {keyPath} from "./parts.mjs";
import {childOf, isFolder, listFolder} from "./ranges.mjs";

const PAGE = 200;
const DEEPEST = 9; // deeper levels are not indented further

// read(range, limit) returns {keys, more}; changed() is called when a redraw is needed.
export function tree(read, ranges, changed) {
    const open = new Map([["", null]]); // by path: {found, more}, null: not read yet
    let current = null; // the row that the Tab key focuses
    let selected = null;

    async function load(folder, after = null) {
        const known = open.get(folder);
        const part = await listFolder(
            read,
            ranges(),
            folder,
            after,
            after === null && known ? Math.max(PAGE, known.found.length) : PAGE,
        );
        open.set(folder, {
            found: after === null ? part.found : known.found.concat(part.found),
            more: part.more,
        });
    }

    async function toggle(folder) {
        if (open.delete(folder)) {
            changed();
            return;
        }
        open.set(folder, null);
        changed();
        await load(folder);
        // If the only child is a directory, expand it too.
        const {found} = open.get(folder);
        if (found.length === 1 && isFolder(found[0], folder) && !open.has(found[0])) {
            await toggle(found[0]);
        }
        changed();
    }

    // Returns all visible rows, in order.
    function rows(folder = "", level = 1) {
        const list = open.get(folder);
        if (!list) {
            return [{path: folder, level, waits: true}];
        }
        const found = list.found.flatMap((path) => {
            const row = {
                path,
                level,
                name: path.slice(folder.length) || "/",
                folds: isFolder(path, folder),
            };
            return [row, ...(row.folds && open.has(path) ? rows(path, level + 1) : [])];
        });
        return list.more ? [...found, {path: folder, level, more: true}] : found;
    }

    // The first click on a directory shows its table, and further ones fold it.
    async function act(row, selects = true) {
        current = keyOf(row);
        if (row.more) {
            await load(row.path, open.get(row.path).found.at(-1));
            changed();
        } else if (row.folds && selects && row.path !== selected) {
            location.hash = keyPath(row.path);
        } else if (row.folds) {
            await toggle(row.path);
        }
    }

    const keyOf = (row) => (row.more ? "+" : row.waits ? "?" : row.folds ? "/" : "=") + row.path;

    function drawRow(row, isCurrent, run) {
        const isKey = !row.folds && !row.more && !row.waits;
        const name = row.waits ? "Loading ..." : row.more ? "Show more" : nameOf(row.name);
        return h(
            isKey ? "a" : "div",
            {
                "data-key": keyOf(row),
                role: "treeitem",
                "aria-level": row.level,
                class:
                    "row in" +
                    Math.min(row.level, DEEPEST) +
                    (row.folds ? " folder" : row.more ? " more" : ""),
                "aria-expanded": row.folds ? String(open.has(row.path)) : null,
                "aria-selected": String((isKey || row.folds === true) && row.path === selected),
                tabindex: isCurrent ? "0" : "-1",
                href: isKey ? keyPath(row.path) : null,
                onclick: () => run(() => act(row)),
            },
            name,
        );
    }

    function onKey(event, list, run) {
        const items = [...event.currentTarget.children];
        const at = items.indexOf(document.activeElement);
        const row = list[at];
        if (!row || event.ctrlKey || event.altKey || event.metaKey) {
            return;
        }
        const isOpen = row.folds && open.has(row.path);
        const parent = list.findLastIndex((other, i) => i < at && other.level < row.level);
        const to = {
            ArrowDown: at + 1,
            ArrowUp: at - 1,
            Home: 0,
            End: items.length - 1,
            ArrowRight: isOpen ? at + 1 : at,
            ArrowLeft: isOpen ? at : parent,
        }[event.key];
        if (event.key === "Enter" || event.key === " ") {
            event.preventDefault();
            items[at].click();
        } else if (to === at && row.folds) {
            event.preventDefault();
            run(() => act(row, false));
        } else if (to !== undefined) {
            event.preventDefault();
            if (items[to]) {
                current = keyOf(list[to]);
                items.forEach((item, i) => item.setAttribute("tabindex", i === to ? "0" : "-1"));
                items[to].focus();
            }
        }
    }

    return {
        // Expands the directories that contain the key.
        async show(key) {
            selected = key;
            current = (isFolder(key) ? "/" : "=") + key;
            for (let folder = ""; ;) {
                if (!open.get(folder)) {
                    await load(folder);
                }
                const child = childOf(folder, key);
                if (!isFolder(child, folder) || !open.get(folder).found.includes(child)) {
                    return;
                }
                folder = child;
            }
        },

        // Takes events as watch() delivers them, and reloads the expanded directories whose
        // children changed.
        async onEvents(events) {
            const stale = new Set(events === null ? open.keys() : []);
            for (const {key, deleted} of events || []) {
                for (const [folder, list] of open) {
                    if (list && key.startsWith(folder)) {
                        const has = list.found.includes(childOf(folder, key));
                        if (deleted ? has : !has) {
                            stale.add(folder);
                        }
                    }
                }
            }
            for (const folder of stale) {
                if (open.has(folder)) {
                    await load(folder);
                }
            }
        },

        draw(run) {
            const list = rows();
            const at = Math.max(
                0,
                list.findIndex((row) => keyOf(row) === current),
            );
            return h(
                "div",
                {
                    role: "tree",
                    "aria-label": "Keys",
                    class: "tree",
                    onkeydown: (event) => onKey(event, list, run),
                },
                list.map((row, i) => drawRow(row, i === at, run)),
            );
        },
    };
}
