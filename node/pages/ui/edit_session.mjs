// The steps of changing one key: review, save, and compare again after a conflict or a lost
// response. A save sends exactly the reviewed bytes, with the revision that they were compared with.

import {edit, readPage} from "./api.mjs";
import {plain} from "./bytes.mjs";

/** @typedef {{bytes: string | null, revision: string}} Version */

/** @type {Version} */
export const ABSENT = {bytes: null, revision: "0"};

/**
 * The outcome of a failed save, by its HTTP status; 0 stands for no response.
 * @type {(error: {status?: number}) => "conflict" | "refused" | "unknown"}
 */
function outcomeOf({status}) {
    if (status === 409) {
        return "conflict";
    }
    return (status >= 400 && status < 500) || status === 503 ? "refused" : "unknown";
}

export class EditSession {
    /** @type {"editing" | "reviewing" | "conflict" | "unknown" | "identical" | "saved"} */
    state = "editing";
    /** @type {string | null} the bytes under review; null deletes the key */
    draft = null;
    inDoubt = false; // an unconfirmed save may have been applied, or still be
    problem = "";
    warning = "";
    savedAt = ""; // a revision

    /** @param {string} key @param {Version} opened the version that the user saw */
    constructor(key, opened) {
        this.key = key;
        this.opened = this.base = opened;
    }

    /** @returns {boolean} whether a save replaces a later version than the opened one */
    get overwrites() {
        return this.base.revision !== this.opened.revision;
    }

    /** @param {string | null} draft */
    async review(draft) {
        [this.state, this.draft, this.problem] = ["editing", draft, ""];
        if (draft === this.base.bytes) {
            this.state = "identical";
            return;
        }
        try {
            this.warning = (await this.#send({dry_run: true})).warning ?? "";
            this.state = "reviewing";
        } catch (error) {
            this.#fail(outcomeOf(error) === "conflict" ? "conflict" : "refused", error);
        }
    }

    async save() {
        this.problem = "";
        try {
            const attempt = String(Math.floor(Math.random() * 2 ** 52) + 1);
            this.savedAt = (await this.#send({attempt})).revision;
            this.state = "saved";
        } catch (error) {
            this.#fail(outcomeOf(error), error);
        }
    }

    // The only way to a newer revision. It leads to a new review.
    async compareAgain() {
        try {
            const [kv] = (await readPage([this.key, this.key + "\0"], 1)).kvs;
            const now = kv ? {bytes: kv.value, revision: kv.mod_revision} : ABSENT;
            this.inDoubt &&= now.revision === this.base.revision;
            this.base = now;
        } catch (error) {
            const start = this.inDoubt ? "The outcome is still unknown. " : "";
            this.problem = start + "The current value cannot be read: " + plain(error.message);
            return;
        }
        await this.review(this.draft);
    }

    /** @param {object} fields */
    #send(fields) {
        const {key, draft, base} = this;
        const change = draft === null ? {action: "DELETE"} : {action: "PUT", value: btoa(draft)};
        return edit({key: btoa(key), mod_revision: base.revision, ...change, ...fields});
    }

    /** @param {"conflict" | "refused" | "unknown"} outcome @param {Error} error */
    #fail(outcome, error) {
        const start = {
            conflict: "Conflict: ",
            refused: this.inDoubt ? "This attempt failed: " : "Not saved: ",
            unknown: "It is unknown whether the change was saved: ",
        };
        this.problem = start[outcome] + plain(error.message);
        this.inDoubt ||= outcome === "unknown";
        this.state = outcome === "refused" ? this.state : outcome;
    }
}
