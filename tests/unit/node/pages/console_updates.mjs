// Tests how the console keeps a view current, with a simulated clock. console.mjs runs these tests.

import assert from "node:assert/strict";

import {Updates} from "../../../../node/pages/ui/updates.mjs";

const STEP_MS = 250;
const POLL_MS = 2500;
const UNNOTICED_MS = 5000; // for how long an old value may lack a notice
const KEYS = ["a", "b"];

let seed = Number(process.env.SEED) || 1;
const below = (n) => (seed = (seed * 48271) % 2147483647) % n;

/** @type {(test: (step: () => Promise<void>) => Promise<void>) => Promise<void>} */
async function withClock(test) {
    const real = [setTimeout, clearTimeout, Date.now];
    const timers = new Set();
    let now = 0;
    globalThis.setTimeout = (work, ms) => {
        const timer = {work, due: now + ms};
        timers.add(timer);
        return timer;
    };
    globalThis.clearTimeout = (timer) => timers.delete(timer);
    Date.now = () => now;
    try {
        await test(async () => {
            now += STEP_MS;
            [...timers].forEach((one) => one.due <= now && timers.delete(one) && one.work());
            await new Promise(setImmediate);
        });
    } finally {
        [globalThis.setTimeout, globalThis.clearTimeout, Date.now] = real;
    }
}

/** @type {(step: () => Promise<void>) => Promise<void>} */
async function runWithFaults(step) {
    const calmMs = Date.now() + 40000; // no write or fault starts after this
    const writes = {a: [], b: []}; // their times; a key's value is the number of its writes
    const shown = {a: 0, b: 0};
    const sometimes = (n) => Date.now() < calmMs && below(n) === 0;
    let notice = "";

    async function read(keys) {
        const values = Object.fromEntries(keys.map((key) => [key, writes[key].length]));
        const fails = sometimes(4);
        await new Promise((resolve) => setTimeout(resolve, sometimes(3) ? below(9000) : 0));
        if (fails) {
            throw new Error("unavailable");
        }
        Object.assign(shown, values);
    }

    const view = {onEvents: (events) => read(events ?? KEYS)};
    const updates = new Updates(view, String, () => (notice = updates.problem()));
    while (Date.now() < calmMs + 20000) {
        const key = KEYS[below(KEYS.length)];
        if (sometimes(20)) {
            writes[key].push(Date.now());
            updates.onEvents([key]);
        } else if (sometimes(20)) {
            updates.run(() => read([key]));
        }
        if (Date.now() % POLL_MS === 0) {
            updates.retry();
        }
        await step();
        const outdatedMs = Date.now() - (writes[key][shown[key]] ?? Infinity);
        assert(notice || outdatedMs <= UNNOTICED_MS, `outdated for ${outdatedMs} ms`);
    }
    assert.deepEqual([notice, shown], ["", {a: writes.a.length, b: writes.b.length}]);
}

export const updateTests = {
    "an old value has a notice, and both are gone once reads succeed": () =>
        withClock(async (step) => {
            for (let round = 0; round < 200; round++) {
                await runWithFaults(step);
            }
        }),

    "a denied read is reported and not repeated": () =>
        withClock(async (step) => {
            const view = {onEvents: () => assert.fail("repeated")};
            const updates = new Updates(view, ({message}) => message, () => {});
            await updates.run(() => Promise.reject({denied: true, message: "denied"}));
            updates.retry();
            await step();
            assert.equal(updates.problem(), "denied");
        }),
};
