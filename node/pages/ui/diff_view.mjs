// Draws two values side by side. Every changed byte is in a marked row, and no such row is cut.

import {dump} from "./bytes.mjs";
import {commonEnds, folded, sideBySide} from "./diff.mjs";
import {h} from "./dom.mjs";
import {counted} from "./parts.mjs";
import {drawText} from "./values.mjs";

const ROWS = 1000; // shown at first
const GROWTH = 4; // factor per "Show more"
const MAX_UNCHANGED = 2000; // characters of an unchanged line

/** @typedef {(import("./values.mjs").Value | null)[]} Pair null stands for an absent key */
/** @typedef {{number: number, text: string} | null} Line a text includes its newline */
/** @typedef {{same?: boolean, left?: Line, right?: Line, hidden?: number}} Row */

/** @type {(pair: Pair) => boolean} */
const isBinary = (pair) => pair.some((value) => value?.text === null);

/**
 * Compares the lines, or the hex dumps if either value is binary.
 * @type {(pair: Pair) => Row[]}
 */
export function diffRows(pair) {
    const linesOf = ({bytes, text}) =>
        isBinary(pair) ? dump(bytes, Infinity) : (text.match(/[^\n]*\n|[^\n]+/g) ?? [""]);
    return sideBySide(...pair.map((value) => (value ? linesOf(value) : [])));
}

/**
 * Splits a line before and after the part in which it differs, but not within a character.
 * @type {(text: string, partner: string) => string[]}
 */
export function splitChanged(text, partner) {
    const [head, tail] = commonEnds(text, partner);
    const isInside = (at) => /[\udc00-\udfff]/.test(text.charAt(at));
    const from = head - isInside(head);
    const to = text.length - tail + isInside(text.length - tail);
    return [text.slice(0, from), text.slice(from, to), text.slice(to)];
}

/** @type {(name: string, text: string, partner?: string) => Element} */
function drawChanged(name, text, partner) {
    if (partner === undefined) {
        return h(name, {}, text === "" ? h("span", {class: "escape"}, "empty") : drawText(text));
    }
    const [head, middle, tail] = splitChanged(text, partner);
    const newline = middle.endsWith("\n") && h("span", {class: "escape"}, "\\n");
    const marked = h("b", {}, drawText(middle.replace("\n", "")), newline);
    return h(name, {}, drawText(head), marked, drawText(tail));
}

/** @type {(name: string, line: Line, partner: Line, same: boolean) => Element[]} */
function drawSide(name, line, partner, same) {
    if (!line) {
        return [h("td", {class: "no void"}), h("td", {class: "void"})];
    }
    const {number, text} = line;
    const rest = text.length > MAX_UNCHANGED && " ...";
    return [
        h("td", {class: same ? "no" : "no " + name}, String(number)),
        same
            ? h("td", {}, drawText(text.slice(0, MAX_UNCHANGED)), rest)
            : h("td", {class: name}, drawChanged(name, text, partner?.text)),
    ];
}

/** @type {(row: Row) => Element} */
function drawRow({hidden, left, right, same}) {
    if (hidden) {
        return h(
            "tr",
            {},
            h("td", {colspan: 4, class: "hidden"}, counted(hidden, "unchanged line")),
        );
    }
    const cells = [drawSide("del", left, right, same), drawSide("ins", right, left, same)];
    return h("tr", {class: same && "same"}, cells);
}

/**
 * Returns a function that draws a pair under two headings. It calls changed() for a redraw.
 * @type {(changed: () => void) => (pair: Pair, names: string[]) => unknown}
 */
export function diffView(changed) {
    let compared = [];
    let rows = [];
    let shown = ROWS;

    function showMore() {
        shown *= GROWTH;
        changed();
    }

    return (pair, names) => {
        if (pair[0]?.bytes === pair[1]?.bytes) {
            return h("p", {class: "quiet"}, "No differences.");
        }
        if (pair.some((value, i) => value !== compared[i])) {
            [compared, rows, shown] = [pair, folded(diffRows(pair)), ROWS];
        }
        const rest = rows.slice(shown).filter((row) => row.same === false).length;
        const columns = names.map(() => [h("col", {class: "no"}), h("col")]);
        const headings = names.map((name) => h("th", {scope: "col", colspan: 2}, name));
        return [
            rest > 0 &&
                h(
                    "p",
                    {class: "note warn rest"},
                    `This diff continues with ${counted(rest, "more changed line")}. `,
                    h("button", {onclick: showMore}, "Show more"),
                ),
            h(
                "table",
                {class: "diff"},
                h("colgroup", {}, columns),
                h("thead", {}, h("tr", {}, headings)),
                h("tbody", {}, rows.slice(0, shown).map(drawRow)),
            ),
        ];
    };
}
