// Runs the manual's Next.js recipe in production and in development.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "@peerhq/client";

const NEXT = "node_modules/next/dist/bin/next";
const ROUTE = "app/charge/route.js";
const agent = new Agent();

/** @param {number} count @returns {Promise<void>} */
async function awaitInstances(count) {
  console.log(`waiting for ${count} instances`);
  for await (const instances of agent.watchInstances("web")) {
    if (instances.length === count) return;
  }
}

/** @returns {Promise<string>} the route's status and body */
async function charge() {
  const { address } = await agent.next("web");
  const response = await fetch(`http://${address}/charge`, { method: "POST" });
  return `${response.status} ${await response.text()}`;
}

const shop = createServer((request, response) => response.end(JSON.stringify([request.headers.host]))).listen(8001, "127.0.0.1");
shop.unref();
await agent.register("shop", 8001);

execFileSync("node", [NEXT, "build"], { stdio: "inherit" });

for (const mode of ["start", "dev"]) {
  const server = spawn("node", [NEXT, mode, "--hostname=127.0.0.1", "--port=8000"], { stdio: "inherit" });
  await awaitInstances(1);
  assert.equal(await charge(), "200 charged");
  assert.equal(await agent.lock("order", charge), "409 busy");
  assert.deepEqual(await (await fetch("http://127.0.0.1:8000/orders")).json(), ["shop"]);

  if (mode === "dev") {
    writeFileSync(ROUTE, readFileSync(ROUTE, "utf8").replace("charged", "reloaded"));
    while ((await charge()) !== "200 reloaded") await sleep(100);
    assert.equal(await agent.lock("order", charge), "409 busy");
    assert.equal((await agent.instances("web")).length, 1);
  }

  server.kill("SIGTERM");
  await once(server, "exit");
  await awaitInstances(0);
}
