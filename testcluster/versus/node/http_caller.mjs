// Sends GETs with fetch. ../python/adapters.py runs it, and describes its arguments and its output.

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "../../../agent/api/node/index.js";

const TIMEOUT = 2000;
const [variant, target, inFlight] = process.argv.slice(2);
const { host, pathname } = new URL(target);
const agent = new Agent();

/** @param {Promise<Response>} pending @returns {Promise<void>} */
async function expectOK(pending) {
  const response = await pending;
  await response.text();
  if (!response.ok) throw new Error(`status ${response.status}`);
}

/** @param {string} address @param {string} path @returns {Promise<void>} */
function getFrom(address, path) {
  return expectOK(fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(TIMEOUT) }));
}

/** @param {string} path @returns {Promise<void>} */
async function pickLoop(path) {
  for (const peer of await agent.pick(host)) {
    const start = performance.now();
    try {
      await getFrom(peer.address, path);
      agent.report(peer, { ok: true, latency: performance.now() - start });
      return;
    } catch {
      agent.report(peer, { ok: false });
    }
  }
  throw new Error("every instance failed");
}

/** @returns {(path: string) => Promise<void>} */
function newGet() {
  if (variant === "pick") return pickLoop;
  if (variant === "plain") return (path) => getFrom(host, path);
  const service = agent.fetcher(host, { timeout: TIMEOUT });
  return (path) => expectOK(service(path));
}

const get = newGet();
const warmUpCalls = inFlight === "1" ? 2000 : 20; // the compiler needs many before CPU time means anything
for (let i = 0; i < warmUpCalls; i++) await get("/0");

let calls = 0;
let failed = 0;
let stopped = false;
once(process.stdin, "data").then(() => (stopped = true));
console.log("ready");
await Promise.all(Array.from({ length: Number(inFlight) }, async () => {
  while (!stopped) {
    calls++;
    await get(pathname).catch(() => {
      failed++;
      return sleep(1000);
    });
  }
}));
console.log(calls, failed);
