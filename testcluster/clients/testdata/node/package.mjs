// What only the Node package has: two ways to load it, signals and batches.

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { getEventListeners, once } from "node:events";
import { cpSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isModuleNamespaceObject } from "node:util/types";
import * as imported from "@peerhq/client";

const { Agent } = imported;

test("import and require share each class", () => {
  const required = createRequire(import.meta.url)("@peerhq/client");
  assert.ok(!isModuleNamespaceObject(required), "an older Node cannot require an ES module");
  assert.equal(required.Agent, Agent);
  for (const name of ["PeerError", "Unavailable", "NoPeer", "LockTimeout", "LockLost"]) {
    assert.equal(required[name], imported[name]);
    assert.equal(String(new required[name]()), name);
  }
});

test("instanceof recognizes another copy's errors, and a subclass matches only its own", () => {
  cpSync("node_modules/@peerhq/client", "copy", { recursive: true });
  const copy = createRequire(import.meta.url)("./copy");
  class Mine extends imported.LockTimeout {}
  const kinds = ["Unavailable", "NoPeer", "LockTimeout", "LockLost"];
  const classes = [imported.PeerError, ...kinds.map((name) => imported[name]), Mine];
  const classesOf = (value) => classes.filter((Class) => value instanceof Class).map((Class) => Class.name);

  for (const name of kinds) assert.deepEqual(classesOf(new copy[name]()), ["PeerError", name]);
  assert.deepEqual(classesOf(new Mine()), ["PeerError", "LockTimeout", "Mine"]);
  const namesake = new (class LockTimeout extends copy.PeerError {})();
  assert.deepEqual(classesOf(namesake), ["PeerError"]);
  for (const value of [null, undefined, "LockTimeout", Object.create(null), new Error(), { ...new Mine() }]) {
    assert.deepEqual(classesOf(value), []);
  }
});

test("a transport error has its cause", async () => {
  await assert.rejects(new Agent({ address: "unix:missing.sock" }).next(), (error) => error.cause.code === "ENOENT");
});

test("a signal or the timeout ends every call to an agent that hangs", async (t) => {
  const server = createServer((socket) => socket.on("data", () => server.emit("request"))).listen("hung.sock");
  t.after(() => server.close());
  const address = "unix:hung.sock";
  const calls = [
    ["status"], ["members"], ["next", "web"], ["pick", "web"], ["instances", "web"],
    ["register", "web", 80], ["announce", "web", 80], ["deregister", "web"], ["acquire", "demo"],
  ];
  for (const [name, ...args] of calls) {
    const stop = new AbortController();
    const call = new Agent({ address, timeout: Infinity })[name](...args, { signal: stop.signal });
    await once(server, "request");
    stop.abort(new Error(name));
    await assert.rejects(call, { message: name });
    const options = name === "acquire" ? { wait: 0 } : {};
    await assert.rejects(new Agent({ address, timeout: 20 })[name](...args, options), { type: "timeout" });
  }
});

test("many locks share one listener, and stay held after an abort", async () => {
  const agent = new Agent();
  const stop = new AbortController();
  const locks = await Promise.all(Array.from({ length: 20 }, (_, i) => agent.acquire(`many/${i}`, { signal: stop.signal })));
  assert.equal(getEventListeners(stop.signal, "abort").length, 1);
  stop.abort();
  assert.ok(locks.every((lock) => lock.signal.aborted && lock.held));
  await Promise.all(locks.map((lock) => lock.release()));
  assert.equal(getEventListeners(stop.signal, "abort").length, 0);
});

test("a burst of calls does not open a connection for each, however long it takes to start", async (t) => {
  const agent = new Agent();
  let opened = 0;
  subscribe("net.client.socket", () => opened++);
  let time = performance.now();
  const clock = t.mock.method(performance, "now", () => time++);
  const picks = Array.from({ length: 1000 }, () => agent.next());
  clock.mock.restore();
  await nextTurn();
  assert.ok(opened > 0 && opened < picks.length, `${opened} connections`);
  await Promise.all(picks);
});

test("the waiters for one lock do not block another lock", async () => {
  const agent = new Agent();
  const stop = new AbortController();
  await agent.lock("hot", async () => {
    const waiters = Array.from({ length: 150 }, () => agent.acquire("hot", { signal: stop.signal }));
    await assert.rejects(agent.acquire("free", { signal: AbortSignal.abort() }), { name: "AbortError" });
    assert.ok(await agent.lock("free", { wait: 0 }, (lock) => lock.held));
    stop.abort();
    await Promise.all(waiters.map((waiter) => assert.rejects(waiter, { name: "AbortError" })));
  });
});

test("a wait for a lock may outlast the timeout, but connecting may not", async (t) => {
  const server = createServer((socket) => socket.resume()).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const address = `127.0.0.1:${server.address().port}`;
  await assert.rejects(new Agent({ address: `https://${address}`, timeout: 20 }).acquire("demo"), { type: "timeout" });

  t.mock.timers.enable({ apis: ["setTimeout"] });
  const hung = createServer().listen("waiting.sock");
  t.after(() => hung.close());
  const call = new Agent({ address: "unix:waiting.sock" }).acquire("demo");
  const [socket] = await once(hung, "connection");
  await once(socket, "data");
  t.mock.timers.tick(60_000);
  socket.end('HTTP/1.1 409 Conflict\r\n\r\n{"type":"lock-held"}');
  await assert.rejects(call, { name: "LockTimeout" });
});
