// The frame around the views: who looks, how the cluster is, what is new, and which view is open.
//
// While the page is seen, it asks this member how things are every few seconds, and follows the
// keys that its user may read by one watch. Hidden, it asks for nothing.

import * as api from "./api.mjs";
import {fromPath, plain, spanOf} from "./bytes.mjs";
import {fill, h} from "./dom.mjs";
import {furthestOf, judge, membersOf} from "./health.mjs";
import {keys} from "./keys.mjs";
import {locks} from "./locks.mjs";
import {overview} from "./overview.mjs";
import {link, setClock} from "./parts.mjs";
import {releases} from "./releases.mjs";
import {signInForm} from "./sign_in.mjs";
import {aloneView} from "./alone.mjs";

const LOOK_MS = 2500;
const STALE_MS = 8000; // without new health data, the page no longer claims to be current
const FAULT = "Internal console error; please report it: ";
const NO_CALLS = [403, 404, 405]; // an address for pages, or a switch
const REST = 10; // times what it took to read news, before the next ones are read
const REST_MS = 300; // at least
const FAR_BEHIND = 5000; // revisions: the watch begins anew, and all that is seen is read again
const VIEWS = [
    ["", "Overview", overview],
    ["keys", "Keys", keys],
    ["locks", "Locks", locks],
    ["releases", "Releases", releases],
];

const at = (id) => document.getElementById(id);

const app = {
    ranges: [["", null]],
    user: null,
    told: null,
    rows: [],
    verdict: null,
    draw,
    run,
    isStale,
};
let view = null;
let before = 0; // how far any member was at the look before
let lostMs = 0; // since when it does not answer
let updatedMs = 0; // when the health data arrived
let drawnStale = false;
let refreshing = false; // view.again is running
let seen = 0; // the last revision that the watch told of
let watching = null;
let timer = null;
let againMs = 0; // when the view read what changes without a key
let rights = null; // the revision of users and roles that they are of
let alone = null; // this address takes no calls: the view of what it shows instead
const problems = {look: "", view: ""};

// ---- drawing ----

function isStale() {
    return lostMs !== 0 || (updatedMs !== 0 && Date.now() - updatedMs > STALE_MS);
}

function drawAge() {
    const age = view && updatedMs && "updated " + spanOf(Date.now() - updatedMs) + " ago";
    fill(at("age"), age ? [age] : []);
}

function drawFrame() {
    const open = location.hash.split("/")[1] || "";
    fill(
        at("nav"),
        alone
            ? []
            : VIEWS.map(([path, name]) =>
                  h("a", {href: "#/" + path, "aria-current": path === open ? "page" : null}, name),
              ),
    );
    fill(
        at("who"),
        app.user === null ? [] : [plain(app.user), " ", h("button", {onclick: leave}, "Sign out")],
    );
    const {verdict, rows} = app;
    fill(
        at("pulse"),
        !verdict
            ? []
            : [
                  h("span", {class: "dot " + (isStale() ? "bad" : verdict.level)}),
                  " ",
                  isStale()
                      ? "no current data"
                      : (verdict.leader ? plain(verdict.leader) + " is leader" : "no leader") +
                        ", " +
                        rows.filter((row) => row.here).length +
                        "/" +
                        rows.length,
              ],
    );
}

function drawNotice() {
    const others = app.rows.filter((row) => !row.self).flatMap((row) => row.urls);
    fill(
        at("notice"),
        lostMs || (isStale() && !problems.look)
            ? [
                  h(
                      "p",
                      {class: "bad"},
                      "This member has not responded for " +
                          spanOf(Date.now() - (updatedMs || lostMs)) +
                          "; showing the last known state. ",
                      others.length > 0 && ["Try ", others.map((url) => [link(url), " "])],
                  ),
              ]
            : [problems.look, problems.view]
                  .filter(Boolean)
                  .map((text) => h("p", {class: "warn"}, text)),
    );
}

function drawView() {
    try {
        return view.draw();
    } catch (error) {
        console.error(error);
        return h("p", {class: "bad"}, FAULT + error.message);
    }
}

function draw() {
    if (!view) {
        return; // somebody signs in
    }
    drawnStale = isStale();
    at("main").classList.toggle("stale", drawnStale);
    drawFrame();
    drawAge();
    drawNotice();
    const content = drawView();
    fill(at("main"), content ? [content] : [h("p", {class: "quiet"}, "Loading ...")]);
}

// ---- looking ----

async function look() {
    const status = await api.call("maintenance/status");
    const [report, list] = await Promise.all([
        api.call("kvd/diagnosis/report"),
        api.call("cluster/member/list", {linearizable: false}),
    ]);
    setClock(Number(report.wall_ms));
    app.told = {status, report, members: list.members || []};
    app.rows = membersOf(app.told, before);
    app.verdict = judge(app.told, app.rows);
    before = furthestOf(app.told);
    markUpdated();
    if (app.user !== null) {
        await checkRights();
    }
}

async function lookAlone() {
    await alone.read();
    markUpdated();
}

function markUpdated() {
    if (lostMs) {
        news(null); // a read of the view may have failed
    }
    lostMs = 0;
    updatedMs = Date.now();
}

// What a user might see before, and may not any more, leaves the page, too.
async function checkRights() {
    const {authRevision} = await api.call("auth/status");
    if (authRevision !== rights) {
        const isFirst = rights === null;
        app.ranges = await api.readable(app.user);
        rights = authRevision;
        if (!isFirst) {
            unfollow();
            view = null;
            await route();
        }
    }
}

// A failure is told once, above what was seen last, and passes by itself.
async function attempt(what, work) {
    try {
        await work();
        problems[what] = "";
    } catch (error) {
        if (!(error instanceof api.Refused)) {
            problems[what] = FAULT + error.message;
            console.error(error);
        } else if (error.status === 0) {
            lostMs = lostMs || Date.now();
            unfollow(); // its connection may be dead too
        } else {
            problems[what] = error.denied ? "Permission denied for some data" : error.message;
        }
    }
}

// A slow view must not delay the health data.
async function refresh() {
    if (!refreshing) {
        refreshing = true;
        againMs = Date.now();
        await run(view.again);
        refreshing = false;
    }
}

async function tick() {
    clearTimeout(timer);
    if (document.hidden || !view) {
        return;
    }
    await attempt("look", alone ? lookAlone : look);
    if (!lostMs && view && view.again && Date.now() - againMs > view.everyMs) {
        refresh();
    }
    if (!lostMs && !watching && !alone && view && app.told && app.ranges.length > 0) {
        follow();
    }
    draw();
    clearTimeout(timer);
    timer = setTimeout(tick, LOOK_MS);
}

// ---- news ----

async function follow() {
    const stop = new AbortController();
    watching = stop;
    const revision = Number(app.told.status.header.revision || 0);
    const missed = seen > 0 && revision > seen;
    seen = revision;
    if (missed) {
        news(null);
    }
    try {
        await api.watch(
            app.ranges,
            revision + 1,
            (events) => {
                seen = events[events.length - 1].revision;
                news(events);
                if (Number(app.told.status.header.revision) - seen > FAR_BEHIND) {
                    stop.abort();
                }
            },
            stop.signal,
        );
    } catch (error) {
        if (error.name !== "AbortError" && !(error instanceof api.Refused)) {
            throw error;
        }
    }
    if (watching === stop) {
        watching = null;
    }
}

function unfollow() {
    if (watching) {
        watching.abort();
        watching = null;
    }
}

let told = []; // events that the view has not seen; null: all may have changed
let telling = false;

// One reading at a time, however fast news come.
async function news(events) {
    told =
        events === null || told === null || told.length > FAR_BEHIND ? null : told.concat(events);
    if (telling) {
        return;
    }
    telling = true;
    while (told === null || told.length > 0) {
        const part = told;
        const began = Date.now();
        told = [];
        await attempt("view", () => view && view.news && view.news(part));
        draw();
        const pauseMs = Math.max(REST_MS, REST * (Date.now() - began));
        await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    telling = false;
}

// ---- which view ----

// What a click or a key began: its failure is told, and what it changed is seen.
async function run(work) {
    await attempt("view", work);
    draw();
}

async function route() {
    if (alone) {
        return;
    }
    const [, name = "", ...rest] = location.hash.split("/");
    const [, title, make] = VIEWS.find(([path]) => path === name) || VIEWS[0];
    if (!view || view.title !== title) {
        view = make(app);
        fill(at("main"), []);
    }
    const opened = view;
    againMs = Date.now();
    document.title = title + " - kvd";
    draw();
    await attempt("view", () => opened.read(fromPath(rest.join("/"))));
    if (opened === view) {
        draw();
    }
}

// ---- who looks ----

function leave() {
    api.signOut();
    unfollow();
    location.reload();
}

async function begin(why) {
    unfollow();
    view = null;
    seen = 0;
    problems.view = "";
    ["nav", "pulse", "age", "who", "notice", "main"].forEach((id) => fill(at(id), []));
    if (await api.needsSignIn()) {
        app.user = await signInForm(at("main"), why);
        rights = null;
    }
    problems.look = "";
    await attempt("look", look);
    await route();
    await tick();
}

async function start(why = "") {
    try {
        await begin(why);
    } catch (error) {
        if (!(error instanceof api.Refused)) {
            throw error;
        }
        if (NO_CALLS.includes(error.status)) {
            alone = view = aloneView(app, error);
            await tick();
            return;
        }
        lostMs = error.status === 0 ? lostMs || Date.now() : 0;
        problems.look = error.message;
        drawNotice();
        setTimeout(start, LOOK_MS);
    }
}

api.whenSignedOut(() => {
    if (view) {
        start("Your session has expired.");
    }
});
window.addEventListener("hashchange", route);
document.addEventListener("visibilitychange", () => (document.hidden ? unfollow() : tick()));
document.addEventListener("keydown", (event) => {
    const isText = /INPUT|SELECT/.test(document.activeElement.nodeName);
    if (event.key !== "/" || isText || alone || !view) {
        return;
    }
    event.preventDefault();
    if (at("find")) {
        at("find").focus();
    } else {
        location.hash = "#/keys";
        setTimeout(() => at("find") && at("find").focus());
    }
});
// Independent of any response, so that the page ages even while its requests hang.
setInterval(() => (isStale() === drawnStale ? drawAge() : draw()), 1000);
at("skip").onclick = () => at("main").focus();
start();
