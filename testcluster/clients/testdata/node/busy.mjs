// Batches of locks in a process whose event loop is blocked. The argument is the peer binary.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import http from "node:http";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Agent } from "@peerhq/client";

const WINDOW = 64;
const ttl = 600_000;

// Returns a function that advances the clock as synchronous work does, without running any timer.
function mockBlocking(t) {
  const realNow = performance.now.bind(performance);
  let blocked = 0;
  t.mock.method(performance, "now", () => realNow() + blocked);
  return (duration) => (blocked += duration);
}

// Returns the locks with these names, and a function that makes the next releases queue up.
async function acquireBehindOthers(...names) {
  const agent = new Agent();
  const others = Array.from({ length: WINDOW }, (_, i) => `${names[0]}/${i}`);
  const locks = await Promise.all([...names, ...others].map((name) => agent.acquire(name, { ttl })));
  return { agent, locks, fillWindow: () => Promise.all(locks.slice(names.length).map((lock) => lock.release())) };
}

const removeFromRedis = (lock) => execFileSync(process.argv[2], ["unlock", "--force", lock.name]);
const release = (lock) => lock.release().then(() => "released", (error) => error.name);

test("a blocked event loop does not start more calls, but waiting does", async (t) => {
  const block = mockBlocking(t);
  const held = await new Agent().acquire("hot", { ttl });
  t.mock.timers.enable({ apis: ["setInterval"] });
  const request = t.mock.method(http, "request");
  const startedAfter = async (ticks) => {
    for (let i = 0; i < ticks; i++) t.mock.timers.tick(25);
    await nextTurn();
    return request.mock.calls.filter((call) => call.arguments[0].path === "/v1/locks/hot").length;
  };
  const agent = new Agent();
  const stop = new AbortController();
  const waiters = Promise.allSettled(Array.from({ length: WINDOW + 1 }, () => agent.acquire("hot", { signal: stop.signal })));
  block(2000);
  const started = [await startedAfter(1), await startedAfter(3)];
  stop.abort();
  await waiters;
  await held.release();
  assert.deepEqual(started, [WINDOW, WINDOW + 1]);
});

test("an expiry is a loss only if the holder had not finished", async (t) => {
  const block = mockBlocking(t);
  const { agent, locks: [queued, late], fillWindow } = await acquireBehindOthers("queued", "late");
  const expired = await agent.acquire("expired", { ttl: 3000 });
  const others = fillWindow();
  const inTime = [release(queued), release(expired)];
  block(ttl);
  execFileSync("sleep", ["3.1"]); // the agent and Redis have the real clock
  assert.deepEqual(await Promise.all([...inTime, release(late)]), ["released", "released", "LockLost"]);
  assert.deepEqual([queued, expired, late].map((lock) => lock.signal.aborted), [false, false, true]);
  await others;
});

test("a queued release reports a lock that was taken away during synchronous work", async () => {
  const { locks: [taken, kept], fillWindow } = await acquireBehindOthers("taken", "kept");
  removeFromRedis(taken);
  const others = fillWindow();
  assert.deepEqual(await Promise.all([release(taken), release(kept)]), ["LockLost", "released"]);
  await others;
});

test("a forced release is a loss even if it is read after the deadline", async (t) => {
  const block = mockBlocking(t);
  const lock = await new Agent().acquire("forced", { ttl });
  removeFromRedis(lock);
  const outcome = release(lock);
  block(ttl);
  assert.equal(await outcome, "LockLost");
});

test("a release still reports a loss after the event loop was blocked beyond its timeout", async (t) => {
  const lock = await new Agent().acquire("blocked", { ttl });
  removeFromRedis(lock);
  const timers = ["setTimeout", "setInterval"].map((name) => t.mock.method(globalThis, name));
  const outcome = release(lock);
  // After a long block, each timer fires once before any response is read.
  for (const call of timers.flatMap((timer) => timer.mock.calls)) call.arguments[0]();
  assert.equal(await outcome, "LockLost");
});

test("a batch sends a release before its next request for a lock, even under fake timers", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval", "setImmediate"] });
  const request = t.mock.method(http, "request");
  const agent = new Agent();
  await Promise.all(Array.from({ length: WINDOW + 1 }, (_, i) => agent.lock(`batch/${i}`, { ttl }, () => {})));
  const paths = request.mock.calls.map((call) => call.arguments[0].path).filter((path) => path.includes("batch"));
  assert.match(paths[WINDOW], /release$/);
});
