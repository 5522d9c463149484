// The Overview: cluster health, the leader, lagging members, rollouts and recent changes.

import {call} from "./api.mjs";
import {momentOf, plain, sizeOf, spanOf} from "./bytes.mjs";
import {changesView, drawOmitted, readChanges} from "./changes.mjs";
import {h} from "./dom.mjs";
import {timelineOf} from "./health.mjs";
import {ago, badge, card, drawUnknown, hostOf, link, nowMs, table} from "./parts.mjs";
import {summaryView} from "./releases.mjs";
import {offeredTimes, restorableOf} from "./restorable.mjs";
import {rolloutsCard, withRollouts} from "./rollouts.mjs";

const SHOWN = 12;
const DAY_MS = 86400e3;

function memberState(row, leader) {
    if (!row.here) {
        return badge("bad", "unreachable");
    }
    if (leader === null) {
        return badge("warn", "no leader");
    }
    return row.leads
        ? badge("good", "leader")
        : badge("plain", row.learner ? "learner" : "follower");
}

function lag(row) {
    return row.behind === null || !row.here
        ? "?"
        : row.behind === 0
          ? "up to date"
          : row.behind.toLocaleString("en") + " behind";
}

function drawMember(row, leader) {
    return h(
        "tr",
        {"data-key": row.id},
        h(
            "th",
            {scope: "row"},
            row.name ? plain(row.name) : "unstarted",
            row.self && h("span", {class: "quiet"}, " this member"),
        ),
        h("td", {}, memberState(row, leader)),
        h(
            "td",
            {class: row.troubles.length || row.behind > 1000 ? "warn" : ""},
            row.troubles.join(", ") || lag(row),
        ),
        h(
            "td",
            {class: "name"},
            row.urls.flatMap((url) => [row.self ? hostOf(url) : link(url), " "]),
        ),
    );
}

const membersCard = (rows, leader) =>
    card(
        "Members",
        table(
            ["Name", "State", "Raft log", "Address"],
            rows.map((row) => drawMember(row, leader)),
            {class: "feed"},
        ),
    );

function drawVitals({id, name, vitals}) {
    return h(
        "tr",
        {"data-key": id},
        h("th", {scope: "row"}, name || "unstarted"),
        vitals
            ? [vitals.disk, vitals.certificate, vitals.backup].map(({level, text}) =>
                  h("td", {class: level}, text),
              )
            : h("td", {class: "quiet", colspan: 3}, "not reported"),
    );
}

const vitalsCard = (rows) =>
    card(
        "Disks, certificates and backups",
        table(["Name", "Free disk space", "Certificate", "Backup"], rows.map(drawVitals)),
    );

function drawPeriod({fromMs, toMs, gap}) {
    const [first, last] = gap
        ? [momentOf(fromMs), toMs ? momentOf(toMs) : "now"]
        : offeredTimes({fromMs, toMs});
    return h(
        "p",
        {class: gap ? "warn" : ""},
        gap ? "Gap, not restorable: " : "Restorable: ",
        h("time", {class: "moment"}, first),
        " to ",
        h("time", {class: "moment"}, last),
    );
}

const restorableCard = (restorable) =>
    restorable &&
    card(
        "Point-in-time recovery",
        restorable.periods.length
            ? restorable.periods.map(drawPeriod)
            : h("p", {class: "warn"}, "No restorable period is known."),
        restorable.remarks.map((text) => h("p", {class: "quiet"}, text)),
    );

function meter(label, used, all, text) {
    return [
        h("dt", {}, label),
        h(
            "dd",
            {},
            all > 0 &&
                h("meter", {
                    min: 0,
                    max: all,
                    value: used,
                    low: 0.8 * all,
                    high: 0.95 * all,
                    optimum: 0,
                    "aria-label": label,
                }),
            " " + text,
        ),
    ];
}

function selfCard({report, status}) {
    const quota = Number(report.quota_bytes || 0);
    const used = Number(report.used_bytes || 0);
    const fact = (label, text) => text && [h("dt", {}, label), h("dd", {}, text)];
    return card(
        "This member, " + plain(report.name),
        h(
            "dl",
            {},
            fact("Version", "kvd " + report.version),
            fact("Uptime", spanOf(Number(report.uptime_ms || 0))),
            meter(
                "Database",
                used,
                quota,
                sizeOf(used) + (quota > 0 ? " of " + sizeOf(quota) : ""),
            ),
            fact("Free disk space", sizeOf(Number(report.disk_free_bytes || 0))),
            fact(
                "Raft log write latency",
                report.writes && "p99 within " + (report.write_p99_ms || 1) + " ms",
            ),
            fact("Revision", Number(status.header.revision || 0).toLocaleString("en")),
            fact("History", report.history_ms && "at least " + spanOf(Number(report.history_ms))),
            fact("Backups", report.backup),
        ),
    );
}

// The timeline is null until it has been read. Routine events never displace major ones.
function timelineCard(timeline) {
    return card(
        "Recent events",
        !timeline?.length
            ? h("p", {class: "quiet"}, timeline ? "No events." : "Loading ...")
            : h(
                  "table",
                  {class: "feed"},
                  h(
                      "tbody",
                      {},
                      timeline
                          .filter((note, i) => i < SHOWN || note.major)
                          .map((note) =>
                              h(
                                  "tr",
                                  {},
                                  h("td", {class: "when"}, ago(note.atMs)),
                                  h(
                                      "td",
                                      {},
                                      h("span", {class: "dot " + note.level}),
                                      " " + note.text,
                                  ),
                              ),
                          ),
                  ),
              ),
    );
}

const drawVerdict = (verdict, rows, knowsRollouts) =>
    h(
        "section",
        {class: "verdict " + verdict.level, "aria-label": "Health"},
        h("h1", {}, verdict.title),
        h(
            "p",
            {},
            (verdict.leader ? plain(verdict.leader) + " is leader, " : "") +
                rows.filter((row) => row.here).length +
                " of " +
                rows.length +
                (rows.length === 1 ? " member reachable" : " members reachable"),
            !knowsRollouts && "; rollouts not checked yet",
        ),
        verdict.findings.length > 0 &&
            h(
                "ul",
                {},
                verdict.findings.map(([level, text]) => h("li", {class: level}, text)),
            ),
    );

export function overview(app) {
    let changes = null;
    let journal = null;
    const releases = summaryView(app);
    const drawChanges = changesView(SHOWN, "", app.draw);

    async function readRecent() {
        changes = await readChanges(app.ranges);
        await readNotes();
        app.draw(); // the search for rollouts may take longer
    }

    async function readNotes() {
        journal = await call("kvd/diagnosis/notes", {since_ms: Math.round(nowMs() - DAY_MS)});
    }

    // After a failover of kvctl console, the journal is still that of the previous member.
    function timeline(rows, self) {
        const author = rows.find((row) => row.id === journal.header.member_id)?.name ?? self;
        return timelineOf(journal.notes, rows, author, journal.recoveries);
    }

    function draw() {
        const {verdict, polled, rows} = app;
        const services = releases.services();
        return (
            polled && [
                app.isStale()
                    ? drawUnknown()
                    : drawVerdict(withRollouts(verdict, services), rows, releases.isReady()),
                h(
                    "div",
                    {class: "cards"},
                    h(
                        "div",
                        {},
                        membersCard(rows, verdict.leader),
                        vitalsCard(rows),
                        restorableCard(restorableOf(rows, Number(polled.report.wall_ms))),
                        selfCard(polled),
                    ),
                    h(
                        "div",
                        {},
                        rolloutsCard(services, releases.isPartial()),
                        card("Recent changes", drawOmitted(app.ranges), drawChanges(changes)),
                        timelineCard(journal && timeline(rows, polled.report.name)),
                    ),
                ),
            ]
        );
    }

    return {
        title: "Overview",
        read: () => Promise.all([readRecent(), releases.read()]),
        onEvents: (events) => Promise.all([readRecent(), releases.onEvents(events)]),
        again: readNotes,
        everyMs: 2000,
        draw,
    };
}
