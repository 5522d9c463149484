// The editor's text field. Bytes that the user does not touch stay as they are.

import {fromText, textOf} from "./bytes.mjs";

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
        extraKeys: {Tab: false, "Shift-Tab": false}, // they move the focus
        screenReaderLabel: "Value",
    });
    return {field, read: () => fromText(field.getValue(crlf ? "\r\n" : "\n"))};
}
