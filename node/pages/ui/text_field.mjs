// The editor's text field. Bytes that the user does not touch stay as they are.

import {fromText, textOf} from "./bytes.mjs";

/**
 * Repeats the indentation before the cursor. CodeMirror's own command also reindents the text
 * after the cursor, and turns tabs into spaces.
 * @type {(field: object) => void}
 */
function breakLine(field) {
    const {line, ch} = field.getCursor("from");
    const [indentation] = /^[ \t]*/.exec(field.getLine(line).slice(0, ch));
    field.replaceSelection("\n" + indentation);
}

/**
 * Needs loadSyntax(). Returns the CodeMirror instance, and a function that reads its bytes.
 * @type {(parent: Element, bytes: string) => {field: object, read: () => string}}
 */
export function textField(parent, bytes) {
    const text = textOf(bytes);
    const crlf = text.includes("\r\n") && !/\r(?!\n)|(?<!\r)\n/.test(text);
    const field = globalThis.CodeMirror(parent, {
        value: text,
        mode: null,
        theme: "kvd",
        lineNumbers: true,
        lineWrapping: true,
        electricChars: false,
        // With mixed line endings, a carriage return is a visible character.
        lineSeparator: !crlf && text.includes("\r") ? "\n" : null,
        extraKeys: {Enter: breakLine, Tab: false, "Shift-Tab": false}, // Tab moves the focus
        screenReaderLabel: "Value",
    });
    return {field, read: () => fromText(field.getValue(crlf ? "\r\n" : "\n"))};
}
