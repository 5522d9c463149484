// The kvctl commands that the console offers for copying into a shell.

import {local} from "./api.mjs";
import {fromText, plain, textOf} from "./bytes.mjs";
import {h} from "./dom.mjs";

/**
 * Quotes bytes as one word. Unprintable ones need $'...', as in bash, zsh and POSIX 2024.
 * @type {(bytes: string) => string}
 */
function shellWord(bytes) {
    if (/^[\w@%+:,./-]+$/.test(bytes)) {
        return bytes;
    }
    const text = textOf(bytes);
    if (text !== null && plain(text) === text) {
        return "'" + text.replaceAll("'", "'\\''") + "'";
    }
    const octal = (c) => "\\" + c.charCodeAt(0).toString(8).padStart(3, "0");
    return "$'" + bytes.replace(/[^\w ./-]/g, octal) + "'";
}

/**
 * A command for the console's cluster. Operands and options are bytes. Returns null if one has a
 * zero byte, which no command line can hold.
 * @type {(name: string, operands: string[], options?: string[]) => string | null}
 */
export function commandLine(name, operands, options = []) {
    const target = ["context", "endpoints"].filter((option) => local[option]);
    const all = [...options, ...target.flatMap((one) => ["--" + one, fromText(local[one])])];
    const words = operands.some((word) => word.startsWith("-"))
        ? [...all, "--", ...operands]
        : [...operands, ...all];
    return words.some((word) => word.includes("\0"))
        ? null
        : ["kvctl", name, ...words.map(shellWord)].join(" ");
}

/**
 * Uses the selection, because navigator.clipboard does not exist on a member's http:// URL.
 * @type {(event: Event) => void}
 */
function copy({currentTarget: button}) {
    getSelection().selectAllChildren(button.previousSibling);
    if (document.execCommand("copy")) {
        button.textContent = "Copied"; // until the next redraw
    }
}

/** @type {(label: string, line: string | null) => Element | null} */
export const drawCommand = (label, line) =>
    line &&
    h(
        "p",
        {class: "command"},
        h("span", {class: "quiet"}, label),
        h("code", {}, line),
        h("button", {onclick: copy, "aria-label": "Copy the command: " + label}, "Copy"),
    );
