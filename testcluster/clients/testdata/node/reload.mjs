// Reloads the manual's server under pm2, while calling it and watching its instance. Each request
// takes a second, and is sent a moment after its connection has opened, as on a slow network.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Agent } from "@peerhq/client";

const agent = new Agent();
const pm2 = (line) => promisify(execFile)(process.argv[2], line.split(" "));

await pm2(process.env.START);
const watch = agent.watchInstances("web");
let instances = [];
while (instances.length === 0) instances = (await watch.next()).value; // until its first check has passed
assert.equal(instances.length, 1);
const change = watch.next();

const workers = new Set();
async function call() {
  const { address } = await agent.next("web");
  const pending = request(`http://${address}/`, { agent: false });
  setTimeout(() => pending.end(), 150);
  const [response] = await once(pending, "response");
  workers.add(await text(response));
}

async function callWhile(condition) {
  const calls = [];
  while (condition()) {
    calls.push(call());
    await sleep(30);
  }
  await Promise.all(calls);
}

await callWhile(() => workers.size < 2);
const reload = pm2("reload server");
await Promise.all([reload, callWhile(() => reload.child.exitCode === null || workers.size < 4)]);
assert.equal(await Promise.race([change, "unchanged"]), "unchanged");

await pm2("kill");
assert.deepEqual((await change).value, []);
