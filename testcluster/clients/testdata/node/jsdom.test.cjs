// The calls that set timers, for Jest's jsdom environment, whose timers are plain numbers.
/* global test, expect */
const { setTimeout } = require("node:timers/promises");
const { Agent } = require("@peerhq/client");

const agent = new Agent();

test("a leader outlives its ttl", async () => {
  let held;
  await agent.lead("jsdom", { ttl: 3000, atMost: 60_000 }, async (lock) => {
    await setTimeout(3500);
    lock.extend();
    held = lock.held;
  });
  expect(held).toBe(true);
}, 30_000);

test("an announced instance is watched, selected and reported", async () => {
  const announcement = await agent.announce("jsdom", 8000);
  for await (const instances of agent.watchInstances("jsdom")) {
    if (instances.length > 0) break;
  }
  const peer = await agent.next("jsdom");
  expect(peer.port).toBe(8000);
  await agent.report(peer, { ok: true });
  await announcement.close();
}, 30_000);
