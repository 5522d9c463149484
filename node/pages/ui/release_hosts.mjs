// The hosts of a service: totals over all reports, and a table with the failures first.

import {nameOf, plain} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {ago, badge, counted, keyPath, table} from "./parts.mjs";
import {isAway, isFailing, lastVerdict, verdictOf} from "./release_verdict.mjs";

const TOTALS = [
    ["bad", "did not apply the release", ["rejected", "halted"]],
    ["bad", "crashing", ["crashing"]],
    ["bad", "with a name conflict", ["conflict"]],
    ["bad", "not reporting", ["away", "away-failed"]],
    ["warn", "stopped", ["stopped"]],
    ["warn", "not updated yet", ["pending", "trying"]],
    ["warn", "with different files", ["differs"]],
    ["warn", "restarted after a failure", ["restarted"]],
    ["good", "up to date", ["applied", "slow"]],
];

const rank = (host) =>
    isFailing(host) ? 0 : isAway(host) ? 1 : verdictOf(host) !== "applied" ? 2 : 3;

export const worstFirst = (hosts) => [...hosts].sort((a, b) => rank(a) - rank(b));

export const running = (hosts, id) =>
    (hosts || []).filter((host) => host.release === id && !isAway(host)).length;

function drawState(host) {
    const [level, text, id] = {
        runs: [verdictOf(host) === "applied" ? "good" : "warn", "running", host.release],
        pending: host.trying ? ["warn", "trying", host.trying] : ["warn", "not updated yet", ""],
        waits: ["warn", "waiting to apply", host.wanted],
        refused: ["bad", "refused", host.wanted],
        failed: ["bad", "failed to apply", host.wanted],
        unknown: ["bad", "no status for", host.wanted],
    }[host.state];
    return [
        badge(level, text + " " + nameOf(id)),
        host.failures > 0 &&
            badge(
                lastVerdict(host) === "restarted" ? "warn" : "bad",
                counted(host.failures, "recent failure"),
            ),
        host.conflict && badge("bad", "name conflict"),
        host.stopped ? badge("warn", "stopped") : isAway(host) && badge("bad", "not reporting"),
    ];
}

const drawContact = (host) =>
    isAway(host) && host.contact !== undefined && [" last report ", ago(host.contact.atMs)];

const drawHost = (host) =>
    h(
        "tr",
        {"data-key": host.name},
        h("th", {scope: "row"}, h("a", {href: keyPath(host.key)}, nameOf(host.name))),
        h("td", {}, drawState(host)),
        h("td", {}, nameOf(host.release) || "none"),
        h("td", {}, plain(host.why), drawContact(host)),
    );

export const drawHosts = (hosts) =>
    hosts.length > 0 &&
    table(["Host", "State", "Running", "Details"], hosts.map(drawHost), {class: "feed hosts"});

export function drawTotals(hosts) {
    if (hosts === null) {
        return h("p", {class: "quiet"}, "You do not have permission to read host reports.");
    }
    if (hosts.length === 0) {
        return h("p", {class: "quiet"}, "No host follows this prefix with kvctl reload.");
    }
    const verdicts = hosts.map(verdictOf);
    const count = (some) => verdicts.filter((verdict) => some.includes(verdict)).length;
    const totals = TOTALS.map(([level, text, some]) => [level, count(some), text]);
    return h(
        "p",
        {class: "totals"},
        "Last reports of " + counted(hosts.length, "host") + ": ",
        totals.map(([level, n, text]) => n > 0 && [badge(level, counted(n) + " " + text), " "]),
    );
}
