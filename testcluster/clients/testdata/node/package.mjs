// What only the Node package has: two ways to load it, signals, and its own HTTP parser.

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { getEventListeners, once } from "node:events";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isModuleNamespaceObject } from "node:util/types";
import * as imported from "@peerhq/client";
import { Parser } from "./node_modules/@peerhq/client/lib/http.js";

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

test("a burst of calls does not open a connection for each", async () => {
  const agent = new Agent();
  let opened = 0;
  subscribe("net.client.socket", () => opened++);
  const picks = Array.from({ length: 1000 }, () => agent.next());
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

test("a response may arrive in pieces of any size", () => {
  for (const [rest, keepAlive] of [
    ["Content-Length: 3\r\n\r\na\xc3\xbc", true],
    ["Transfer-Encoding: chunked\r\n\r\n2\r\na\xc3\r\n1\r\n\xbc\r\n0\r\n\r\n", true],
    ["Transfer-Encoding: chunked\r\nContent-Type: application/x-ndjson\r\n\r\n5\r\na\xc3\xbc\nb\r\n", false],
    ["Connection: close\r\n\r\na\xc3\xbc", false],
  ]) {
    const response = `HTTP/1.1 200 OK\r\n${rest}`;
    for (let size = 1; size <= response.length; size++) {
      const parser = new Parser();
      let message;
      for (let at = 0; at < response.length; at += size) {
        assert.equal(message, undefined);
        message = parser.feed(response.slice(at, at + size));
      }
      if (rest.startsWith("Connection")) message = parser.feed("");
      assert.deepEqual([message.status, message.text, message.keepAlive], [200, "aü", keepAlive]);
    }
  }
});
