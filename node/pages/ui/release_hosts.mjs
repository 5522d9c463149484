// The hosts of a service: totals over all reports, and a table with the failures first.

import {nameOf, plain} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {ago, badge, counted, keyPath, table} from "./parts.mjs";
import {isFailing} from "./releases_read.mjs";

// host.contact is the result of readContact, or undefined if the lease was not checked.
const isAway = (host) => Boolean(host.contact?.away);

const rank = (host) =>
    isFailing(host) ? 0 : isAway(host) ? 1 : host.state === "pending" || host.why ? 2 : 3;

export const worstFirst = (hosts) => [...hosts].sort((a, b) => rank(a) - rank(b));

export const running = (hosts, id) =>
    (hosts || []).filter((host) => host.release === id && !isAway(host)).length;

function drawState(host) {
    const [level, text, id] = {
        runs: [host.why || isAway(host) ? "warn" : "good", "running", host.release],
        pending: host.trying ? ["warn", "trying", host.trying] : ["warn", "not updated yet", ""],
        waits: ["warn", "waiting to apply", host.wanted],
        refused: ["bad", "refused", host.wanted],
        failed: ["bad", "failed to apply", host.wanted],
        unknown: ["bad", "no status for", host.wanted],
    }[host.state];
    return [badge(level, text + " " + nameOf(id)), isAway(host) && badge("bad", "not reporting")];
}

const drawHost = (host) =>
    h(
        "tr",
        {"data-key": host.name},
        h("th", {scope: "row"}, h("a", {href: keyPath(host.key)}, nameOf(host.name))),
        h("td", {}, drawState(host)),
        h("td", {}, nameOf(host.release) || "none"),
        h("td", {}, plain(host.why), isAway(host) && [" last report ", ago(host.contact.atMs)]),
    );

export const drawHosts = (hosts) =>
    hosts.length > 0 &&
    table(["Host", "State", "Running", "Details"], hosts.map(drawHost), {class: "hosts"});

export function drawTotals(hosts) {
    if (hosts === null) {
        return h("p", {class: "quiet"}, "You do not have permission to read host reports.");
    }
    if (hosts.length === 0) {
        return h("p", {class: "quiet"}, "No host follows this prefix with kvctl reload.");
    }
    const here = hosts.filter((host) => !isAway(host));
    const inState = (state) => here.filter((host) => host.state === state).length;
    const totals = [
        ["bad", here.filter(isFailing).length, "did not apply the release"],
        ["bad", hosts.length - here.length, "not reporting"],
        ["warn", inState("pending"), "not updated yet"],
        ["good", inState("runs"), "up to date"],
    ];
    return h(
        "p",
        {class: "totals"},
        "Last reports of " + counted(hosts.length, "host") + ": ",
        totals.map(([level, n, text]) => n > 0 && [badge(level, counted(n) + " " + text), " "]),
    );
}
