// Keeps one view current, and knows when it may not be.
//
// After a failed read, any part of the view may be outdated. The failure therefore stays until the
// whole view has been read again, whatever else succeeds meanwhile.

const SLOW_MS = 2500; // a read that takes longer is reported
const SLOW = "Still reading; the data shown may be outdated.";
const PAUSE_FACTOR = 10; // pause after an update, as a multiple of its duration
const PAUSE_MIN_MS = 300;
const PAUSE_MAX_MS = 2500; // the duration includes any wait for the cluster
const MAX_QUEUED = 5000; // events; beyond that, the whole view is read

/** @typedef {object[] | null} Events null: anything may have changed */

export class Updates {
    #view;
    #explain;
    #draw;
    #running = new Set();
    #slow = new Set();
    #queued = [];
    #queueDone = null; // to call once the view shows the queued events
    #updating = false;
    #failure = null;
    #denial = ""; // needs no retry, because a change of permissions replaces the view

    /**
     * @param {{onEvents?: (events: Events) => unknown}} view
     * @param {(error: Error) => string} explain
     * @param {() => void} draw
     */
    constructor(view, explain, draw) {
        this.#view = view;
        this.#explain = explain;
        this.#draw = draw;
    }

    /** @returns {string} why the view may be outdated or incomplete, or "" */
    problem() {
        return this.#failure?.text || (this.#slow.size > 0 ? SLOW : this.#denial);
    }

    /**
     * Runs a read or a user action at once, and redraws.
     * @param {() => unknown} work
     */
    run(work) {
        return this.#track(this.#attempt(work));
    }

    /**
     * Updates the view, one update at a time however fast events arrive.
     * @param {Events} events
     */
    async onEvents(events) {
        const isAll = events === null || this.#queued === null || this.#queued.length > MAX_QUEUED;
        this.#queued = isAll ? null : this.#queued.concat(events);
        this.#queueDone ??= this.#expect(PAUSE_MAX_MS + SLOW_MS);
        if (this.#updating) {
            return;
        }
        this.#updating = true;
        while (this.#queueDone) {
            const began = Date.now();
            await this.#track(this.#update());
            const pauseMs = Math.max(PAUSE_MIN_MS, PAUSE_FACTOR * (Date.now() - began));
            await new Promise((resolve) => setTimeout(resolve, Math.min(PAUSE_MAX_MS, pauseMs)));
        }
        this.#updating = false;
    }

    /** Reads the whole view again if a read has failed. Call it periodically. */
    retry() {
        if (this.#failure && !this.#updating) {
            this.onEvents(null);
        }
    }

    /** @type {(ms: number) => () => void} Reports a delay after ms, until the result is called. */
    #expect(ms) {
        const timer = setTimeout(() => {
            this.#slow.add(timer);
            this.#draw();
        }, ms);
        return () => {
            clearTimeout(timer);
            this.#slow.delete(timer);
        };
    }

    /** @param {Promise<void>} running */
    async #track(running) {
        const done = this.#expect(SLOW_MS);
        this.#running.add(running);
        await running;
        this.#running.delete(running);
        done();
        this.#draw();
    }

    /** @param {() => unknown} work */
    async #attempt(work) {
        try {
            await work();
            this.#denial = "";
        } catch (error) {
            if (error.denied) {
                this.#denial = this.#explain(error);
            } else {
                this.#failure = {text: this.#explain(error)};
            }
        }
    }

    async #update() {
        const earlier = this.#failure;
        const events = earlier ? null : this.#queued;
        const done = this.#queueDone;
        this.#queued = [];
        this.#queueDone = null;
        // The late response to an earlier read would overwrite what this update reads.
        await Promise.all(this.#running);
        await this.#attempt(() => this.#view.onEvents?.(events));
        done();
        if (this.#failure === earlier) {
            this.#failure = null;
        }
    }
}
