// The Releases view: a summary of every service, one service, or the files of one release.

import {fromText, nameOf, plain, textOf, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {card, drawRest} from "./parts.mjs";
import {releaseFiles} from "./release_files.mjs";
import {drawHosts, drawTotals, worstFirst} from "./release_hosts.mjs";
import {
    brokenPointers,
    drawNotices,
    pointerBadge,
    releaseLink,
    serviceView,
} from "./release_service.mjs";
import {isFailing} from "./release_verdict.mjs";
import {bytesOf, readService, serviceFinder, serviceOf, stringOf} from "./releases_read.mjs";

const SCAN_REQUESTS = 20;
const SERVICES = 100; // read and shown per page
const FAILURES = 3; // hosts shown per service

export const failing = ({hosts}) => worstFirst((hosts ?? []).filter(isFailing));
export const hasTrouble = (service) => failing(service).length + brokenPointers(service).length > 0;

function drawSummary(service) {
    const {prefix, pointers, log, hosts} = service;
    const path = "#/releases/" + toPath(prefix);
    const bad = failing(service);
    const messageOf = (id) => {
        const last = log.find(({steps}) => steps?.some?.((step) => bytesOf(step?.to) === id));
        return last && !last.back ? plain(stringOf(last.message)) : "";
    };
    const drawLive = ([who, id]) =>
        id !== "" &&
        h("p", {}, pointerBadge(who), " ", releaseLink(prefix, id), " ", messageOf(id));
    return h(
        "section",
        {class: "card", "data-key": prefix, "aria-label": nameOf(prefix)},
        h("h2", {}, h("a", {href: path}, nameOf(prefix))),
        drawNotices(service),
        pointers?.size === 0 && h("p", {class: "quiet"}, "No release is current."),
        [...(pointers ?? [])].map(drawLive),
        drawTotals(hosts),
        drawHosts(bad.slice(0, FAILURES)),
        bad.length > FAILURES && h("p", {}, h("a", {href: path}, "Show all failing hosts")),
    );
}

export function summaryView(app) {
    let finder = null;
    let most = SERVICES;
    let ready = false;
    const services = new Map(); // by prefix

    const wanted = () => [...finder.found].sort().slice(0, most);

    // Reads the services that are not known yet, and those that changed.
    async function readServices(changed = () => false) {
        const due = wanted().filter((prefix) => !services.has(prefix) || changed(prefix));
        await Promise.all(
            due.map(async (prefix) => {
                const adjacent = finder.adjacent.has(prefix);
                services.set(prefix, await readService(prefix, app.ranges, adjacent));
            }),
        );
        ready = true;
    }

    async function read() {
        const next = serviceFinder(app.ranges);
        await next.more(SCAN_REQUESTS);
        finder = next;
        await readServices(() => true);
    }

    function showMore() {
        most += SERVICES;
        return app.run(readServices);
    }

    const searchFurther = () =>
        app.run(() => finder.more(SCAN_REQUESTS).then(() => readServices()));

    const troubledFirst = () =>
        wanted()
            .flatMap((prefix) => services.get(prefix) ?? [])
            .sort((a, b) => hasTrouble(b) - hasTrouble(a));

    function draw() {
        const shown = troubledFirst();
        return [
            !finder.complete() &&
                h(
                    "p",
                    {class: "warn"},
                    "Not all keys were searched, so services may be missing. ",
                    h("button", {onclick: searchFurther}, "Search further"),
                ),
            drawRest(
                shown.length,
                finder.found.size,
                "services; the others may have failures",
                showMore,
            ),
            finder.found.size === 0
                ? card(
                      "No releases",
                      h(
                          "p",
                          {},
                          "Publish a configuration directory with ",
                          h("code", {}, "kvctl import DIR --prefix /app --release"),
                          ".",
                      ),
                  )
                : h(
                      "p",
                      {class: "quiet"},
                      "Open a service to check for hosts that stopped reporting.",
                  ),
            h("div", {class: "stack"}, shown.map(drawSummary)),
        ];
    }

    return {
        read,
        again: () => (ready ? undefined : read()),
        services: () => (ready ? troubledFirst() : []),
        isReady: () => ready,
        isPartial: () => ready && (!finder.complete() || finder.found.size > most),
        prefixes: () => [...(finder?.found ?? [])],
        async onEvents(events) {
            const removesRelease = ({key, deleted}) => deleted && /\/current$/.test(key);
            if (events === null || !finder || events.some(removesRelease)) {
                return read();
            }
            const added = events.filter(({deleted}) => !deleted).map(({key}) => serviceOf(key));
            added.filter(Boolean).forEach((prefix) => finder.found.add(prefix));
            const under = (start) => events.some(({key}) => key.startsWith(start));
            return readServices(
                (prefix) => under(prefix + "/current") || under(prefix + ".hosts/"),
            );
        },
        draw: () => ready && draw(),
    };
}

function drawSearch(chosen, prefixes) {
    function onsubmit(event) {
        event.preventDefault();
        location.hash = "#/releases/" + toPath(fromText(event.target.elements.find.value.trim()));
    }
    return h(
        "form",
        {class: "choice", onsubmit},
        h("label", {for: "find"}, "Prefix "),
        h("input", {
            id: "find",
            list: "prefixes",
            placeholder: "all   /",
            autocomplete: "off",
            spellcheck: "false",
            value: textOf(chosen) || "",
        }),
        h(
            "datalist",
            {id: "prefixes"},
            prefixes.map((prefix) => h("option", {value: textOf(prefix)})),
        ),
        h("button", {}, "Show"),
    );
}

export function releases(app) {
    let chosen = "";
    let open = null;
    let isRelease = false;

    return {
        title: "Releases",
        everyMs: 15000,
        read(path) {
            chosen = path.replace(/\/$/, "");
            const [, prefix, id] = /^(.*)\/releases\/([^/]+)$/s.exec(chosen) || [];
            isRelease = Boolean(id);
            open = id
                ? releaseFiles(app, prefix, id)
                : chosen
                  ? serviceView(app, chosen)
                  : summaryView(app);
            app.draw();
            return open.read();
        },
        again: () => open?.again?.(),
        onEvents: (events) => open?.onEvents?.(events),
        draw: () =>
            isRelease
                ? open.draw()
                : [
                      h("h1", {}, "Releases"),
                      drawSearch(chosen, open?.prefixes?.() ?? []),
                      open?.draw() || h("p", {class: "quiet"}, "Loading ..."),
                  ],
    };
}
