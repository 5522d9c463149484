// The state of configuration rollouts, for the Overview.

import {nameOf, plain, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {card, counted} from "./parts.mjs";
import {drawTotals} from "./release_hosts.mjs";
import {brokenPointers, pointerBadge, releaseLink} from "./release_service.mjs";
import {failing, hasTrouble} from "./releases.mjs";

const SHOWN = 4; // services
const WHY_SHOWN = 160; // characters

/** @type {(service: object) => string} */
function problemOf(service) {
    const hosts = failing(service);
    const start = `The rollout of ${nameOf(service.prefix)} is failing`;
    if (hosts.length === 0) {
        const [[who]] = brokenPointers(service);
        return `${start}: ${nameOf("current" + (who && "@" + who))} names no release`;
    }
    const [{name, why}] = hosts;
    const others = hosts.length > 1 ? " and " + counted(hosts.length - 1, "other host") : "";
    const reason = plain(why.slice(0, WHY_SHOWN)) + (why.length > WHY_SHOWN ? " ..." : "");
    return `${start} on ${nameOf(name)}${why && ` (${reason})`}${others}`;
}

/**
 * Adds the failing rollouts to the cluster's verdict.
 * @type {(verdict: {level: string, title: string, findings: Array}, services: object[]) => object}
 */
export function withRollouts(verdict, services) {
    const failed = services.filter(hasTrouble);
    const problems = failed.slice(0, SHOWN).map(problemOf);
    if (failed.length > SHOWN) {
        problems.push("Releases shows " + counted(failed.length - SHOWN, "more failing rollout"));
    }
    const findings = [...verdict.findings, ...problems.map((text) => ["warn", text])];
    return verdict.level === "good" && failed.length > 0
        ? {...verdict, findings, level: "warn", title: "Needs attention"}
        : {...verdict, findings};
}

/** @type {(service: object) => Element} */
function drawService({prefix, pointers, hosts}) {
    const drawLive = ([who, id]) =>
        id && h("span", {}, pointerBadge(who), " ", releaseLink(prefix, id));
    const name = h("a", {class: "name", href: "#/releases/" + toPath(prefix)}, nameOf(prefix));
    return h(
        "div",
        {class: "rollout", "data-key": prefix},
        h("p", {class: "rollout-head"}, name, [...(pointers ?? [])].map(drawLive)),
        drawTotals(hosts),
    );
}

/** @type {(services: object[], isPartial: boolean) => Element | false} */
export const rolloutsCard = (services, isPartial) =>
    (services.length > 0 || isPartial) &&
    card(
        "Rollouts",
        services.slice(0, SHOWN).map(drawService),
        (isPartial || services.length > SHOWN) &&
            h(
                "p",
                {class: "rest quiet"},
                isPartial && "Not all keys were searched for failing rollouts. ",
                h("a", {href: "#/releases"}, "All releases"),
            ),
    );
