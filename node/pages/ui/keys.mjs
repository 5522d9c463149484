// The Keys view: a tree, a search by substring, and the selected key or directory.

import {readNames} from "./api.mjs";
import {h} from "./dom.mjs";
import {finder, MAX_FOUND} from "./find.mjs";
import {folder} from "./folder.mjs";
import {keyLink} from "./parts.mjs";
import {covers, isFolder} from "./ranges.mjs";
import {tree} from "./tree.mjs";
import {keyVersions} from "./versions.mjs";

const TYPING_MS = 150; // debounce delay

export function keys(app) {
    const ranges = () => app.ranges;
    const folders = tree(readNames, ranges, app.draw);
    const names = finder(readNames, ranges);
    let query = "";
    let found = null;
    let opened = null; // a path
    let directory = null;
    let single = null; // a directory's path can be a key too
    const parts = () => [single, directory].filter(Boolean);

    async function search(text) {
        query = text;
        found = null;
        if (text.trim() === "") {
            app.draw();
            return;
        }
        await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
        if (query !== text) {
            return;
        }
        await names.find(text, (now) => {
            if (query !== text) {
                return false;
            }
            found = now;
            app.draw();
            return true;
        });
    }

    function drawFound() {
        if (!found) {
            return h("p", {class: "quiet"}, "Searching ...");
        }
        const looked = found.looked.toLocaleString("en");
        return [
            h(
                "p",
                {class: "quiet", role: "status"},
                (found.keys.length >= MAX_FOUND ? "The first " : "") +
                    found.keys.length +
                    " found" +
                    (found.done
                        ? found.all
                            ? ""
                            : "; refine the search to see others"
                        : ", searched " + looked + " ..."),
            ),
            h(
                "ul",
                {class: "found"},
                found.keys.map((key) => h("li", {"data-key": key}, keyLink(key))),
            ),
        ];
    }

    // Moves the focus between the search field and its results.
    function onKey(event) {
        const links = [...event.currentTarget.querySelectorAll("#find, .found a")];
        const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
        const to = step && links[links.indexOf(document.activeElement) + step];
        if (to && query) {
            event.preventDefault();
            to.focus();
        } else if (event.key === "Escape" && query) {
            links[0].value = "";
            links[0].focus();
            app.run(() => search(""));
        }
    }

    return {
        title: "Keys",
        again: () => single?.again(),
        everyMs: 5000,
        async read(path) {
            if (opened !== path) {
                const mayBeKey = path !== "" && covers(app.ranges, path, path + "\0");
                opened = path;
                directory = path === "" || isFolder(path) ? folder(app, path) : null;
                single = !directory || mayBeKey ? keyVersions(app, path) : null;
                app.draw();
                await Promise.all([...parts().map((part) => part.read()), folders.show(path)]);
            }
        },
        async onEvents(events) {
            names.onEvents(events);
            await folders.onEvents(events);
            const isStale = (part) => events === null || events.some(({key}) => part.touches(key));
            await Promise.all(parts().map((part) => isStale(part) && part.read()));
            if (events === null && query.trim() && !found?.done) {
                await search(query); // it has failed
            }
        },
        draw: () =>
            h(
                "div",
                {class: "split" + (single && !directory ? " opened" : "")},
                h(
                    "section",
                    {class: "card side", "aria-label": "All keys", onkeydown: onKey},
                    h("input", {
                        id: "find",
                        type: "search",
                        placeholder: "Find a key   /",
                        "aria-label": "Search keys by name",
                        autocomplete: "off",
                        spellcheck: "false",
                        oninput: (event) => {
                            const {value} = event.target;
                            app.run(() => search(value));
                        },
                    }),
                    query.trim() ? drawFound() : folders.draw(app.run),
                ),
                h(
                    "section",
                    {class: "card key", "aria-label": "Key"},
                    h("a", {class: "back", href: "#/keys"}, "All keys"),
                    single && (!directory || single.exists()) && h("div", {}, single.draw(app.run)),
                    directory && h("div", {"data-key": "directory"}, directory.draw()),
                ),
            ),
    };
}
