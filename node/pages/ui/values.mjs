// Draws a value, or the difference between two. A value is {bytes, lines}; lines is null if it is
// binary.

import {dump, linesOf, sizeOf} from "./bytes.mjs";
import {commonEnds, folded, sideBySide} from "./diff.mjs";
import {h} from "./dom.mjs";

const MAX_LINES = 2000;
const MAX_LENGTH = 2000; // of a line
const DUMPED = 1024;

export const valueOf = (bytes) => ({bytes, lines: linesOf(bytes)});

const cut = (line) => (line.length > MAX_LENGTH ? line.slice(0, MAX_LENGTH) + " ..." : line);

function drawText(text) {
    return h("pre", {class: "value", tabindex: "0"}, text);
}

const drawRestLines = (rest, showAll) =>
    rest > 0 && h("p", {class: "rest"}, rest.toLocaleString("en") + " more lines ", showAll());

// showAll creates a button that reveals the rest; if it is null, all lines are drawn.
export function drawValue({bytes, lines}, showAll) {
    if (lines === null) {
        const what = bytes.length > DUMPED ? "; showing the first KiB:" : ":";
        return [
            h("p", {class: "quiet"}, "Binary value, " + sizeOf(bytes.length) + what),
            drawText(dump(bytes, DUMPED).join("\n")),
        ];
    }
    const rows = showAll ? lines.slice(0, MAX_LINES) : lines;
    return [drawText(rows.map(cut).join("\n")), drawRestLines(lines.length - rows.length, showAll)];
}

// Highlights the part in which two lines differ.
function drawMarked(name, text, partner) {
    if (partner === null) {
        return h(name, {}, text);
    }
    const [head, tail] = commonEnds(text, partner);
    const end = text.length - tail;
    return h(name, {}, text.slice(0, head), h("b", {}, text.slice(head, end)), text.slice(end));
}

function drawSide(name, line, partner, same) {
    if (!line) {
        return [h("td", {class: "no"}), h("td", {class: "void"})];
    }
    const text = cut(line.text);
    return [
        h("td", {class: "no"}, String(line.number)),
        same
            ? h("td", {}, text)
            : h("td", {class: name}, drawMarked(name, text, partner && cut(partner.text))),
    ];
}

function drawRow({hidden, left, right, same}, showAll) {
    if (hidden) {
        const unit = hidden === 1 ? " unchanged line " : " unchanged lines ";
        const text = hidden.toLocaleString("en") + unit;
        return h("tr", {}, h("td", {colspan: 4, class: "hidden"}, text, showAll()));
    }
    return h("tr", {}, drawSide("del", left, right, same), drawSide("ins", right, left, same));
}

// Like sideBySide, but two texts are compared once, however often they are drawn.
export function comparer() {
    let last = {};
    return (left, right) => {
        if (last.left !== left || last.right !== right) {
            last = {left, right, rows: sideBySide(left, right)};
        }
        return last.rows;
    };
}

const NO_LINES = [];

// A null value was absent. `names` labels the two sides, and `compare` comes from comparer().
export function drawDifference([left, right], names, showAll, compare) {
    if ([left, right].some((value) => value && value.lines === null)) {
        const draw = (value, i) =>
            h("div", {}, h("h2", {}, names[i]), value ? drawValue(value, showAll) : "Absent");
        return h("div", {class: "sides"}, [left, right].map(draw));
    }
    const rows = compare(left ? left.lines : NO_LINES, right ? right.lines : NO_LINES);
    if (rows.every((row) => row.same)) {
        return [h("p", {class: "quiet"}, "No differences."), right && drawValue(right, showAll)];
    }
    const all = showAll ? folded(rows) : rows;
    const seen = showAll ? all.slice(0, MAX_LINES) : all;
    const table = h(
        "table",
        {class: "diff"},
        h("colgroup", {}, [h("col", {class: "no"}), h("col"), h("col", {class: "no"}), h("col")]),
        h(
            "thead",
            {},
            h(
                "tr",
                {},
                names.map((name) => h("th", {scope: "col", colspan: 2}, name)),
            ),
        ),
        h(
            "tbody",
            {},
            seen.map((row) => drawRow(row, showAll)),
        ),
    );
    return [table, drawRestLines(all.length - seen.length, showAll)];
}
