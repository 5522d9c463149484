// The view for an address that accepts no API calls: it shows the member's public HTTP endpoints.

import {fetchText} from "./api.mjs";
import {h} from "./dom.mjs";
import {badge, card, drawUnknown} from "./parts.mjs";

const ELSEWHERE = "Not available on this port. Open the console at a client URL.";
const UNKNOWN_NAME =
    "This member does not recognize the host name in the URL. Open the console by IP " +
    "address, over https, or by a name in its --advertise-client-urls.";

const LEVELS = {"+": "good", "!": "warn", "-": "bad"};

// "[+]name ok", "[!]name problem", "[-]name failed: why"
function checkRow(line) {
    const [, sign, name, rest] = /^\[([+!-])\](\S+) ?(.*)$/.exec(line) || [];
    return (
        sign &&
        h(
            "tr",
            {},
            h("th", {scope: "row"}, name),
            h("td", {}, badge(LEVELS[sign], sign === "+" ? "ok" : rest || "failed")),
        )
    );
}

export function aloneView(app, why) {
    let ready = null;
    let version = {};

    const drawVerdict = () =>
        h(
            "section",
            {class: "verdict " + (ready.ok ? "good" : "bad")},
            h("h1", {}, ready.ok ? "This member is ready" : "This member is not ready"),
            h("p", {}, "kvd " + version.kvd),
        );

    return {
        title: "Health",
        async read() {
            ready = await fetchText("readyz?verbose");
            version = JSON.parse((await fetchText("version")).text);
        },
        draw: () =>
            ready && [
                app.isStale() ? drawUnknown() : drawVerdict(),
                card(
                    "Checks",
                    h("table", {}, h("tbody", {}, ready.text.split("\n").map(checkRow))),
                ),
                card(
                    "Keys, locks and releases",
                    h("p", {}, why.status === 403 ? UNKNOWN_NAME : ELSEWHERE),
                ),
            ],
    };
}
