// Where this address takes no calls: what the pages of the member say, which everybody may see.

import {h} from "./dom.mjs";
import {badge, card} from "./parts.mjs";

const ELSEWHERE = "Not available on this port. Open the console at a client URL.";
const UNKNOWN_NAME =
    "This member does not recognize the host name in the URL. Open the console by IP " +
    "address, over https, or by a name in its --advertise-client-urls.";

async function page(path) {
    const reply = await fetch("../" + path, {credentials: "same-origin", cache: "no-store"});
    return {ok: reply.ok, text: await reply.text()};
}

// "[+]name ok", "[-]name failed: why"
function checkRow(line) {
    const [, sign, name, rest] = /^\[([+-])\](\S+) ?(.*)$/.exec(line) || [];
    return (
        sign &&
        h(
            "tr",
            {},
            h("th", {scope: "row"}, name),
            h("td", {}, sign === "+" ? badge("good", "ok") : badge("bad", rest || "failed")),
        )
    );
}

export function aloneView(why) {
    let ready = null;
    let version = {};

    return {
        title: "Health",
        async read() {
            ready = await page("readyz?verbose");
            version = JSON.parse((await page("version")).text);
        },
        draw: () =>
            ready && [
                h(
                    "section",
                    {class: "verdict " + (ready.ok ? "good" : "bad")},
                    h("h1", {}, ready.ok ? "This member is ready" : "This member is not ready"),
                    h("p", {}, "kvd " + version.kvd),
                ),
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
