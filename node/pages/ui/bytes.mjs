// Keys and values are bytes, represented as strings with one character per byte, as atob returns
// them. They sort as in the store, and are decoded only for display.

const decoder = new TextDecoder("utf-8", {fatal: true, ignoreBOM: true});

// Characters that could move, hide or forge other text: controls, direction marks and invisible
// characters.
const UNSAFE =
    /[\0-\x1f\x7f-\x9f\xad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;
const SHORT = {"\n": "\\n", "\t": "\\t", "\r": "\\r"};

export function toBytes(binary) {
    return Uint8Array.from(binary, (c) => c.charCodeAt(0));
}

// Decodes UTF-8, or returns null if the bytes are invalid.
export function textOf(binary) {
    try {
        return decoder.decode(toBytes(binary));
    } catch {
        return null;
    }
}

export function fromText(text) {
    return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

function escapeOne(c) {
    const code = c.charCodeAt(0);
    return (
        SHORT[c] ||
        (code < 256 ? "\\x" + code.toString(16).padStart(2, "0") : "\\u{" + code.toString(16) + "}")
    );
}

// Escapes decoded text, such as a user name, for display on one line.
export const plain = (text) => String(text).replace(UNSAFE, escapeOne);

// Formats a key on one line: text unchanged, and all other bytes escaped.
export function nameOf(binary) {
    const text = textOf(binary);
    return text === null ? binary.replace(/[^ -~]/g, escapeOne) : text.replace(UNSAFE, escapeOne);
}

// Returns the text of a value, or null for a binary value.
export function readableText(binary) {
    return /[\u0000-\u0008\u000e-\u001a]/.test(binary) ? null : textOf(binary);
}

const UNSAFE_IN_VALUE = new RegExp(`(?![\\n\\t])(${UNSAFE.source})`);

// Splits a value's text so that the parts with an odd index are the characters to escape.
export const splitUnsafe = (text) => text.split(UNSAFE_IN_VALUE);

// The first bytes as hexdump -C shows them.
export function dump(binary, most = 1024) {
    const rows = [];
    for (let at = 0; at < Math.min(binary.length, most); at += 16) {
        const part = binary.slice(at, Math.min(at + 16, most));
        const hex = Array.from(part, (c) => c.charCodeAt(0).toString(16).padStart(2, "0")).join(
            " ",
        );
        rows.push(
            at.toString(16).padStart(6, "0") +
                "  " +
                hex.padEnd(48) +
                " " +
                part.replace(/[^ -~]/g, "."),
        );
    }
    return rows;
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function sizeOf(bytes) {
    let unit = 0;
    while (bytes >= 1024 && unit < UNITS.length - 1) {
        bytes /= 1024;
        unit++;
    }
    return (unit && bytes < 10 ? bytes.toFixed(1) : Math.round(bytes)) + " " + UNITS[unit];
}

const SPANS = [
    [86400e3, "d"],
    [3600e3, "h"],
    [60e3, "min"],
    [1e3, "s"],
];

// Formats a duration such as "2 h 5 min": the two largest units, or only the largest from 10 on.
export function spanOf(ms) {
    for (let i = 0; i < SPANS.length; i++) {
        const [unit, name] = SPANS[i];
        const whole = Math.floor(ms / unit);
        if (whole > 0) {
            const next = SPANS[i + 1];
            const rest = next && whole < 10 ? Math.floor((ms % unit) / next[0]) : 0;
            return whole + " " + name + (rest ? " " + rest + " " + next[1] : "");
        }
    }
    return "0 s";
}

// A local time with its offset, as kvctl prints it and --at accepts it.
export function momentOf(ms, withFraction = false) {
    const east = -new Date(ms).getTimezoneOffset(); // minutes
    const local = new Date(ms + east * 60e3).toISOString().replace("T", " ");
    const offset = new Date(Math.abs(east) * 60e3).toISOString().slice(11, 16).replace(":", "");
    return local.slice(0, withFraction ? 23 : 19) + (east < 0 ? " -" : " +") + offset;
}

// ---- URL paths ----

export const toPath = (binary) =>
    binary.replace(
        /[^A-Za-z0-9/._~-]/g,
        (c) => "%" + c.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0"),
    );

export const fromPath = (path) =>
    fromText(path).replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
