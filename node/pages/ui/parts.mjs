// Small components that several views share.

import {momentOf, nameOf, plain, spanOf, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {secret} from "./secret.mjs";

export const card = (title, ...children) =>
    h("section", {class: "card", "aria-label": title}, h("h2", {}, title), ...children);

export const table = (headings, rows, attributes = {}) =>
    h(
        "table",
        attributes,
        h(
            "thead",
            {},
            h(
                "tr",
                {},
                headings.map((text) => h("th", {scope: "col"}, text)),
            ),
        ),
        h("tbody", {}, rows),
    );

export const badge = (level, text) => h("span", {class: "badge " + level}, text);

// Replaces the verdict while the page's data is out of date.
export const drawUnknown = () =>
    h(
        "section",
        {class: "verdict bad", "aria-label": "Health"},
        h("h1", {}, "Health unknown"),
        h("p", {}, "This member provides no current data. Below is the last known state."),
    );

// A put without an author was imported from etcd or written by an early kvd.
export const authorOf = (who, deleted) =>
    who ? plain(who) : deleted ? "lease expiry or revocation" : "an unknown client";

// "1 host", "1,000 hosts", or the number alone.
export const counted = (n, noun = "") =>
    n.toLocaleString("en") + (noun && " " + noun + (n === 1 ? "" : "s"));

// The footer of a list that shows only its first items.
export const drawRest = (shown, total, what, showMore) =>
    shown < total &&
    h(
        "p",
        {class: "rest"},
        `Showing ${counted(shown)} of ${counted(total)} ${what}. `,
        h("button", {onclick: showMore}, "Show more"),
    );

// Buttons that select one of several contents; choose gets the index.
export const drawTabs = (names, chosen, choose) =>
    h(
        "p",
        {class: "tabs"},
        names.map((name, i) =>
            h("button", {"aria-pressed": String(i === chosen), onclick: () => choose(i)}, name),
        ),
    );

export const drawMasked = (reveal) =>
    h(
        "p",
        {class: "quiet"},
        "The content of this private file is hidden. ",
        h("button", {onclick: reveal}, "Reveal"),
    );

// How far this machine's clock is ahead of the member's.
let ahead = 0;

export function setClock(memberMs) {
    ahead = Date.now() - memberMs;
}

export const nowMs = () => Date.now() - ahead;

export function ago(atMs) {
    if (!atMs) {
        return h("time", {}, "?");
    }
    const passed = Math.max(0, nowMs() - atMs);
    return h(
        "time",
        {datetime: new Date(atMs).toISOString(), title: momentOf(atMs)},
        passed < 2000 ? "now" : spanOf(passed).replace(/^(\d+ \S+).*/, "$1") + " ago",
    );
}

export const keyPath = (key) => "#/keys/" + toPath(key);

export const keyLink = (key) => h("a", {href: keyPath(key)}, nameOf(key));

export const hostOf = (url) => url.replace(/^https?:\/\//, "");

// Links to another member's console. The address comes from a member and is untrusted.
export function link(url) {
    if (!/^https?:\/\/[^/]+$/.test(url)) {
        return plain(url);
    }
    if (secret !== null) {
        return hostOf(url); // kvctl has the credentials for the members, not the browser
    }
    return h("a", {href: url + "/ui/", rel: "noreferrer"}, hostOf(url));
}
