// Measures a lock in a fresh peer dev, and again after 10,000 lock names. Set PEER_HTTP_ADDR.

import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent();
let names = 0;

/** @param {number} id @returns {Promise<void>} */
const lock = (id) => agent.lock(`order/${id}`, () => {});

/** @returns {Promise<string>} the median of 1,000 locks, which use 40 names */
async function measure() {
  const times = [];
  for (let i = 0; i < 1000; i++) {
    const start = performance.now();
    await lock(i % 40);
    times.push(performance.now() - start);
  }
  return `${times.sort((a, b) => a - b)[500]?.toFixed(2)} ms`;
}

await measure(); // a warm-up
console.log("40 names:", await measure());
while (names < 10_000) {
  const start = performance.now();
  const results = await Promise.allSettled(Array.from({ length: 2000 }, () => lock(names++)));
  const failed = results.filter((result) => result.status === "rejected").length;
  console.log(`2,000 at once: ${failed} failed, ${(performance.now() - start).toFixed()} ms`);
}
console.log("10,000 names:", await measure());
