// Blocks the event loop for longer than a lock's ttl, after the trouble that the argument names. The
// process fails if the lock is lost.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "@peerhq/client";

/** @type {Record<string, () => Promise<Agent>>} */
const troubles = {
  async "removed-directory"() {
    const release = fs.realpathSync(fs.mkdtempSync("release"));
    process.chdir(release);
    const agent = new Agent();
    const [thread] = await once(process, "worker");
    thread.ref();
    await once(thread, "online");
    thread.unref();
    fs.rmdirSync(release);
    return agent;
  },

  async "failed-thread"() {
    const home = process.cwd();
    const release = fs.realpathSync(fs.mkdtempSync("release"));
    process.chdir(release);
    fs.rmdirSync(release);
    const agent = new Agent();
    const [thread] = await once(process, "worker");
    thread.ref();
    await new Promise((resolve) => thread.on("exit", resolve));
    process.chdir(home);
    await sleep(1100); // the pause between two starts
    return agent;
  },

  // The limit leaves room for a thread, but not for V8's default code range.
  async "address-limit"() {
    leaveAddressSpace(900_000);
    return new Agent();
  },

  // A thread would abort the process. The client warns instead, and starts one once the limit is raised.
  async "tight-address-limit"() {
    leaveAddressSpace(200_000);
    const agent = new Agent();
    const warned = once(process, "warning");
    await agent.lock("tight", () => {});
    const [warning] = await warned;
    assert.match(warning.message, /ulimit -v/);
    leaveAddressSpace(900_000);
    await sleep(1100); // the pause between two starts
    return agent;
  },
};

/** @param {number} kb */
function leaveAddressSpace(kb) {
  const usedKB = Number(/VmSize:\s*(\d+)/.exec(fs.readFileSync("/proc/self/status", "utf8"))?.[1]);
  execFileSync("prlimit", [`--pid=${process.pid}`, `--as=${(usedKB + kb) * 1024}:`]);
}

const agent = await troubles[process.argv[2]]();
await agent.lock(process.argv[2], { ttl: 3000 }, () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000));
console.log("kept");
