// One service: its releases with the live ones first, and its hosts with the failures first.

import {nameOf, plain, sizeOf, toPath} from "./bytes.mjs";
import {commandLine, drawCommand} from "./commands.mjs";
import {h} from "./dom.mjs";
import {ago, badge, card, counted, drawRest, table} from "./parts.mjs";
import {drawHosts, drawTotals, running, worstFirst} from "./release_hosts.mjs";
import * as store from "./releases_read.mjs";

// Each release and each host that is shown costs one request.
const RELEASES = 10;
const HOSTS = 20;
const SCAN_REQUESTS = 6;
const AT_ONCE = 50; // requests; browsers fail with too many pending ones
const FRESH_MS = 10e3; // age at which a shown host's lease is checked again
const STALE_MS = 120e3; // age at which a successful check no longer counts

export const releaseLink = (prefix, id) =>
    h("a", {href: "#/releases/" + toPath(prefix + "/releases/" + id)}, nameOf(id));

export const pointerBadge = (who) => badge("plain", who === "" ? "current" : "@" + nameOf(who));

export const brokenPointers = ({pointers}) => [...(pointers ?? [])].filter(([, id]) => !id);

export const drawRollback = (prefix, id) =>
    drawCommand("Roll back from " + nameOf(id), commandLine("release rollback", [prefix, id]));

export function drawNotices(service) {
    const [last = {}] = service.log;
    const back = store.stringOf(last.back?.release);
    const why = store.stringOf(last.message);
    return [
        service.pointers === null &&
            h("p", {class: "warn"}, "You do not have permission to see which release is current."),
        brokenPointers(service).map(([who]) =>
            h("p", {class: "bad"}, nameOf("current" + (who && "@" + who)) + " names no release."),
        ),
        back &&
            h("p", {class: "warn"}, plain(`Release ${back} was rolled back${why && ": " + why}`)),
    ].filter(Boolean);
}

async function inBatches(items, work) {
    for (let at = 0; at < items.length; at += AT_ONCE) {
        await Promise.all(items.slice(at, at + AT_ONCE).map(work));
    }
}

export function serviceView(app, prefix) {
    let service = null;
    let finder = null;
    let ids = [];
    let hosts = [];
    const shown = {releases: RELEASES, hosts: HOSTS};
    const manifests = new Map(); // by ID
    const contacts = new Map(); // by host name

    function contactOf({name}) {
        const contact = contacts.get(name);
        return contact?.away || Date.now() - contact?.readMs < STALE_MS ? contact : undefined;
    }

    function arrange() {
        hosts = worstFirst((service.hosts ?? []).map((one) => ({...one, contact: contactOf(one)})));
    }

    async function checkContact(some) {
        const due = some.filter(({name}) => !(Date.now() - contacts.get(name)?.readMs < FRESH_MS));
        await inBatches(due, async (host) => {
            contacts.set(host.name, {...(await store.readContact(host)), readMs: Date.now()});
        });
        arrange();
    }

    async function readShown() {
        const now = finder.ids(service);
        const unread = now.slice(0, shown.releases).filter((id) => !manifests.has(id));
        await inBatches(unread, async (id) =>
            manifests.set(id, await store.readManifest(prefix, id)),
        );
        ids = now;
        arrange();
        await checkContact(hosts.slice(0, shown.hosts));
    }

    async function read(rescan) {
        if (rescan || !finder) {
            const next = store.releaseFinder(prefix, app.ranges);
            await next.more(SCAN_REQUESTS);
            finder = next;
            manifests.clear();
        }
        service = await store.readService(prefix, app.ranges, false);
        await readShown();
    }

    const button = (text, work) => h("button", {onclick: () => app.run(work)}, text);

    const showMore = (what, n) => () =>
        app.run(() => {
            shown[what] += n;
            return readShown();
        });

    function drawRelease(id) {
        const manifest = manifests.get(id);
        const n = running(hosts, id);
        const pointers = [...(service.pointers ?? [])].filter(([, live]) => live === id);
        const crashed = pointers.length > 0 ? 0 : store.crashedHosts(service, id);
        const facts = ({files, bytes}) =>
            " " + counted(Number(files) || 0, "file") + ", " + sizeOf(Number(bytes) || 0);
        return h(
            "tr",
            {"data-key": id},
            h("th", {scope: "row"}, releaseLink(prefix, id)),
            h(
                "td",
                {},
                pointers.map(([who]) => pointerBadge(who)),
                crashed > 0 && badge("warn", "crashed on " + counted(crashed, "host")),
            ),
            h("td", {}, n > 0 && counted(n, "host")),
            h("td", {class: "when"}, ago(manifest?.atMs)),
            h("td", {}, plain(manifest?.who ?? "")),
            h(
                "td",
                {},
                plain(store.stringOf(manifest?.message)),
                h("span", {class: "quiet"}, manifest ? facts(manifest) : "no manifest"),
            ),
        );
    }

    const drawReleases = () => [
        table(
            ["Release", "State", "Hosts", "Created", "By", "Message"],
            ids.slice(0, shown.releases).map(drawRelease),
            {class: "feed releases"},
        ),
        drawRest(shown.releases, ids.length, "releases", showMore("releases", 5 * RELEASES)),
        !finder.complete() &&
            h(
                "p",
                {class: "warn"},
                "The list of releases is incomplete. ",
                button("Search further", () => finder.more(10 * SCAN_REQUESTS).then(readShown)),
            ),
    ];

    function drawUnchecked() {
        const n = hosts.filter((host) => !host.contact).length;
        return (
            n > 0 &&
            h(
                "p",
                {class: "quiet"},
                "Not checked whether " + counted(n, "host") + " still report. ",
                button("Check all hosts", () => checkContact(hosts)),
            )
        );
    }

    return {
        read: () => read(true),
        again: () => read(false),
        async onEvents(events) {
            const under = (start) =>
                events === null || events.some(({key}) => key.startsWith(start));
            if (
                under(prefix + "/releases/") ||
                under(prefix + "/current") ||
                under(prefix + ".hosts/")
            ) {
                await read(under(prefix + "/releases/"));
            }
        },
        draw: () =>
            service &&
            card(
                nameOf(prefix),
                drawNotices(service),
                drawTotals(service.hosts && hosts),
                drawUnchecked(),
                drawReleases(),
                [...new Set(service.pointers?.values())].map(
                    (id) => id && drawRollback(prefix, id),
                ),
                hosts.length > 0 && h("h3", {}, "Hosts"),
                drawHosts(hosts.slice(0, shown.hosts)),
                drawRest(shown.hosts, hosts.length, "hosts", showMore("hosts", 5 * HOSTS)),
            ),
    };
}
