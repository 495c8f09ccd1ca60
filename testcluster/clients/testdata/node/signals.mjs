// When a lock's signal is aborted, and what happens to misplaced arguments.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Agent, LockLost, LockTimeout, PeerError } from "@peerhq/client";
import { publish } from "./publish.mjs"; // from the manual

const agent = new Agent();

function recordWarnings(t) {
  const warnings = [];
  t.mock.method(process, "emitWarning", (text) => warnings.push(text));
  return warnings;
}

test("a failure aborts the signal before the release, and a success does not", async () => {
  const failure = new Error("declined");
  let seen;
  const work = (lock) => {
    lock.signal.onabort = () => (seen = [lock.held, lock.signal.reason.name, lock.signal.reason.cause]);
    throw failure;
  };
  await assert.rejects(agent.lock("order", work), (error) => error === failure);
  assert.deepEqual(seen, [true, "AbortError", failure]);
  assert.equal((await agent.lock("order", (lock) => lock.signal)).aborted, false);
});

test("the manual's program survives the abort that follows its throw", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const server = createServer(({ url }, response) => {
    if (url.startsWith("/good/")) response.end(url);
    if (url === "/bad/approval") response.writeHead(403).end("declined");
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const run = (path) => agent.lock("publish", (lock) => publish(`http://127.0.0.1:${server.address().port}/${path}`, lock));
  await assert.rejects(run("bad"), { message: "declined" });
  assert.equal(await run("good"), "/good/page");
  assert.deepEqual(logged.mock.calls.map((call) => call.arguments[0].name), ["AbortError"]);
});

test("a leader that returns is aborted before the release, and warned if it still listens", async (t) => {
  const warnings = recordWarnings(t);
  let signal;
  await agent.lead("leader", (lock) => (signal = lock.signal));
  assert.ok(signal.aborted);
  const stop = new AbortController();
  await agent.lead("leader", { signal: stop.signal }, (lock) => {
    lock.signal.addEventListener("abort", () => {});
    stop.abort();
  });
  assert.deepEqual(warnings, []);

  let heldAtAbort;
  await agent.lead("leader", (lock) => lock.signal.addEventListener("abort", () => (heldAtAbort = lock.held)));
  assert.ok(heldAtAbort);
  assert.match(warnings.join(), /to stay the leader/);
});

test("lead outlasts whatever its function throws, even while it stops", async (t) => {
  recordWarnings(t);
  const values = [undefined, Symbol("odd"), Object.create(null), new PeerError("", "bad-request"), AbortSignal.abort().reason];
  const campaigns = values.map(async (value, i) => {
    const stop = new AbortController();
    const signals = [];
    await agent.lead(`throws/${i}`, { signal: stop.signal }, ({ signal }) => {
      signals.push(signal);
      if (signals.length === 2) stop.abort();
      throw value;
    });
    assert.deepEqual(signals.map((signal) => signal.aborted), [true, true]);
  });
  await Promise.all(campaigns);
});

test("every way to ask reports a loss right after a blocked event loop", async (t) => {
  const checks = [
    (lock) => assert.equal(lock.held, false),
    (lock) => assert.equal(lock.toJSON().held, false),
    (lock, signal) => assert.ok(signal.aborted),
    (lock, signal) => assert.ok(signal.reason instanceof LockLost),
    (lock, signal) => assert.throws(() => signal.throwIfAborted(), LockLost),
  ];
  for (const check of checks) {
    const work = (lock) => {
      const { signal } = lock;
      const later = performance.now() + 15_000;
      const clock = t.mock.method(performance, "now", () => later);
      check(lock, signal);
      clock.mock.restore();
    };
    await assert.rejects(agent.lock("blocked", work), LockLost);
  }
});

test("a request that is aborted just before it is sent does not take the lock", async () => {
  const names = Array.from({ length: 50 }, (_, i) => `aborted/${i}`);
  for (const name of names) {
    await agent.status(); // leaves an open connection in the pool
    const stop = new AbortController();
    process.nextTick(() => stop.abort());
    await assert.rejects(agent.lock(name, { signal: stop.signal }, assert.fail), { name: "AbortError" });
  }
  for (const name of names) await agent.lock(name, { wait: 0 }, () => {});
});

test("a generator is refused, because it would run after the release", async () => {
  async function* rows() {
    yield 1;
  }
  for (const work of [rows, function* () {}, () => rows(), async () => rows()]) {
    await assert.rejects(agent.lock("export", { wait: 0 }, work), { name: "TypeError", message: /generator/ });
  }
  await assert.rejects(agent.lead("export", rows), /generator/);
  await assert.rejects(agent.acquire("export", {}, () => {}), /use agent.lock/);
  assert.deepEqual(await agent.lock("export", { wait: 0 }, () => [1]), [1]);
});

test("a lock does not wait for the agent to start after the program's first minute", async (t) => {
  const warnings = recordWarnings(t);
  t.mock.method(performance, "now", () => 60_000);
  await assert.rejects(new Agent({ address: "unix:missing.sock" }).acquire("demo"), { type: "unreachable" });
  assert.deepEqual(warnings, []);
});

test("options after the function apply", async () => {
  const job = () => agent.lock("digest", () => {}, { wait: 0, atLeast: 600_000 });
  await job();
  await assert.rejects(job(), LockTimeout);
  let led = false;
  await agent.lead("leader", () => (led = true), { signal: AbortSignal.abort() });
  assert.equal(led, false);
});

test("an argument that has no effect causes one warning", async (t) => {
  const warnings = recordWarnings(t);
  await Promise.all(["web", "api"].map(agent.instances, agent));
  for (const [call, want] of [
    [() => agent.lock("order", () => {}, { retries: 3 }), /no option retries/],
    [() => agent.lock("order", () => {}, 5000), /as an object/],
    [() => agent.lead("order", {}, () => {}, { ttl: 5000 }), /lead takes only/],
    [() => agent.lead("order", new AbortController().signal, () => {}), /as { signal }/],
    [() => agent.instances("web", { tags: ["canary"] }), /no option tags/],
  ]) {
    await call();
    await call();
    assert.equal(warnings.length, 1);
    assert.match(warnings.pop(), want);
  }
});
