// The Users view, for root: users, roles and their permissions.

import {call} from "./api.mjs";
import {nameOf, plain} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {badge, card, drawRest, table} from "./parts.mjs";
import {fromPermission, prefixEnd} from "./ranges.mjs";

const PAGE = 50; // each user and each role costs one request
const ACCESS = {READ: "read", WRITE: "write", READWRITE: "read and write"};

/** @type {(permission: {key?: string, range_end?: string}) => string} */
export function scopeOf(permission) {
    const [from, to] = fromPermission(permission);
    if (!permission.range_end) {
        return "key " + nameOf(atob(permission.key ?? ""));
    }
    if (to === prefixEnd(from)) {
        return from === "" ? "all keys" : "prefix " + nameOf(from);
    }
    const bounds = [from && "from " + nameOf(from), to && "before " + nameOf(to)];
    return "keys " + bounds.filter(Boolean).join(", ");
}

/** @type {(name: string, items: unknown[]) => Element} */
const drawRow = (name, items) =>
    h(
        "tr",
        {"data-key": name},
        h("th", {scope: "row"}, plain(name)),
        items.length > 0 ? h("td", {}, items) : h("td", {class: "quiet"}, "none"),
    );

/** @type {(user: {name: string, roles?: string[]}) => Element} */
function drawUser({name, roles = []}) {
    const badges = roles.map((role) => [
        badge(role === "root" ? "warn" : "plain", plain(role)),
        " ",
    ]);
    return drawRow(name, badges);
}

/** @type {(role: {name: string, perm?: object[]}) => Element} */
function drawRole({name, perm = []}) {
    const draw = (one) =>
        h(
            "p",
            {class: "permission"},
            badge("plain", ACCESS[one.permType ?? "READ"]),
            " ",
            scopeOf(one),
        );
    return drawRow(name, name === "root" ? ["All keys, and administration"] : perm.map(draw));
}

/** @type {(app: object) => object} */
export function users(app) {
    let shown = PAGE;
    let found = null;

    async function readDetails(names, get) {
        const items = [];
        for (let at = 0; at < Math.min(names.length, shown); at += PAGE) {
            const some = names
                .slice(at, at + PAGE)
                .map(async (name) => ({...(await get(name)), name}));
            items.push(...(await Promise.all(some)));
        }
        return {items, total: names.length};
    }

    async function read() {
        if (!app.isRoot) {
            return;
        }
        const [{enabled}, {users: names = []}, {roles = []}] = await Promise.all([
            call("auth/status"),
            call("auth/user/list"),
            call("auth/role/list"),
        ]);
        found = {
            enabled,
            users: await readDetails(names, (name) => call("auth/user/get", {name})),
            roles: await readDetails(roles, (role) => call("auth/role/get", {role})),
        };
    }

    function showMore() {
        shown += PAGE;
        return app.run(read);
    }

    function drawCard(title, column, drawItem) {
        const noun = title.toLowerCase();
        const {items, total} = found[noun];
        const content =
            total > 0
                ? table(["Name", column], items.map(drawItem))
                : h("p", {class: "quiet"}, `There are no ${noun}.`);
        return h("div", {}, card(title, content, drawRest(items.length, total, noun, showMore)));
    }

    function draw() {
        if (!app.isRoot) {
            return h("p", {}, "Only users with the root role can see users and roles.");
        }
        return (
            found && [
                h("h1", {}, "Users and roles"),
                !found.enabled &&
                    h(
                        "p",
                        {class: "note warn"},
                        "Authentication is disabled: roles restrict no client.",
                    ),
                h(
                    "div",
                    {class: "cards"},
                    drawCard("Users", "Roles", drawUser),
                    drawCard("Roles", "Permissions", drawRole),
                ),
            ]
        );
    }

    const onEvents = (events) => events === null && read();

    return {title: "Users", read, onEvents, again: read, everyMs: 30000, draw};
}
