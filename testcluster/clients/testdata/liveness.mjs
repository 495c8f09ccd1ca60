// Checks selection and members. This host is a and runs web at ports 81 and 82. The host b has the tag role=db.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent();

async function portsFor(options) {
  const ports = new Set();
  for (let i = 0; i < 4; i++) ports.add((await agent.next("web", options)).port);
  return [...ports].sort();
}

test("hostTags select members and instances", async () => {
  const hostTags = { role: "db" };
  assert.deepEqual((await agent.pick(undefined, { hostTags })).map(({ name }) => name), ["b"]);
  await assert.rejects(agent.next("web", { hostTags }), { name: "NoPeer" });
  await assert.rejects(agent.next(undefined, { tags: ["role=db"] }), /hostTags/);
  await assert.rejects(agent.next(undefined, { hostTags: ["role=db"] }), /must be an object/);
});

test("a member has cause, since and isSelf", async () => {
  const [a, b] = await agent.members();
  assert.deepEqual([a.isSelf, b.isSelf, a.cause], [true, false, ""]);
  assert.ok(Math.abs(a.since.getTime() - Date.now()) < 600_000);
});

test("a number, or an object with a text, is that text", async () => {
  for (const key of [0, 1, 2n, { toString: () => "anna" }]) {
    assert.deepEqual(await portsFor({ key }), [(await agent.next("web", { key: String(key) })).port]);
  }
});

test("a missing key takes turns", async () => {
  for (const key of [null, undefined, ""]) {
    for (const policy of [undefined, "by_key"]) assert.deepEqual(await portsFor({ key, policy }), [81, 82]);
  }
});

test("an object without a text is refused", async () => {
  for (const key of [{}, [{}], () => 1, Promise.resolve("anna")]) await assert.rejects(agent.next("web", { key }), /no text of its own/);
  await agent.next("web", { key: "[object Object]" });
});

// The Go test checks the result.
test("a report reaches the agent", async () => {
  for (const peer of await agent.pick("web")) await agent.report(peer, { ok: peer.port === 82, latency: 1 });
});
