// What a release changed in the files of the one that it took the place of.

import {nameOf, plain, textOf, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {badge} from "./parts.mjs";
import {readFiles} from "./releases_read.mjs";
import {comparer, drawDifference, valueOf} from "./values.mjs";

// Both are {files, note} of readFiles. Rows of files that differ, by their paths; of the two values
// one is null when there is no such file, and hidden are those for their owner alone.
export function compareFiles(left, right) {
    const secret = new Set(
        [left, right].flatMap(({note}) => (Array.isArray(note.private) ? note.private : [])),
    );
    return [...new Set([...left.files.keys(), ...right.files.keys()])]
        .sort()
        .filter((path) => left.files.get(path) !== right.files.get(path))
        .map((path) => ({
            path,
            values: [left, right].map(({files}) =>
                files.has(path) ? valueOf(files.get(path)) : null,
            ),
            compare: comparer(),
            hidden: secret.has(textOf(path) ?? nameOf(path)),
        }));
}

export function releaseFiles(prefix, id, changed) {
    let rows = null;
    let before = "";
    const whole = new Set(); // files whose lines are all shown

    function drawFile({path, values, compare, hidden}) {
        const what = !values[0] ? ["good", "new"] : !values[1] ? ["bad", "gone"] : null;
        const showAll = () =>
            h(
                "button",
                {
                    onclick: () => {
                        whole.add(path);
                        changed();
                    },
                },
                "Show all",
            );
        return h(
            "section",
            {class: "card", "data-key": path, "aria-label": nameOf(path)},
            h("h2", {class: "name"}, nameOf(path), " ", what && badge(...what)),
            hidden
                ? h("p", {class: "quiet"}, "Changed. Not shown: the file is owner-only on hosts.")
                : drawDifference(
                      values,
                      [before || "nothing", nameOf(id)],
                      whole.has(path) ? null : showAll,
                      compare,
                  ),
        );
    }

    return {
        async read() {
            const right = await readFiles(prefix, id);
            before = typeof right.note.from === "string" ? right.note.from : "";
            const left = before ? await readFiles(prefix, before) : {files: new Map(), note: {}};
            rows = compareFiles(left, right);
        },
        draw: () => [
            h(
                "p",
                {},
                h("a", {href: "#/releases/" + toPath(prefix)}, "Releases of " + nameOf(prefix)),
            ),
            h("h1", {}, nameOf(id) + (before ? " compared with " + plain(before) : "")),
            rows === null
                ? h("p", {class: "quiet"}, "Loading ...")
                : rows.length === 0
                  ? h("p", {}, "All files are identical.")
                  : h("div", {class: "stack"}, rows.map(drawFile)),
        ],
    };
}
