// Works under a lock, stops if the lock is lost, and stores the result with a fenced write.
//
//     KVCTL_CONTEXT=/etc/app/kvd node job.mjs
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { acquire } from "./lock.mjs";

const lock = await acquire("/locks/app/job", ["--wait=1m"]);
try {
  const result = await sleep(1000, "done", { signal: lock.lost }); // stands for the work
  execFileSync("kvctl", ["put", "--fence", lock.fence, "--", "/app/state", result]);
} finally {
  await lock.release();
}
