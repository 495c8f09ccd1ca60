// Takes free locks through the agent, with concurrent callers. ../lock/agent.go runs it.
// For each line "CALLERS MILLISECONDS" of its input, it prints the locks a second.

import { createInterface } from "node:readline";

import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent();

/** @param {number} callers @param {number} duration @returns {Promise<number>} */
async function locksPerSecond(callers, duration) {
  const began = performance.now();
  let locks = 0;
  /** @param {string} name @returns {Promise<void>} */
  async function lockRepeatedly(name) {
    while (performance.now() < began + duration) await agent.lock(name, () => locks++);
  }
  await Promise.all(Array.from({ length: callers }, (_, caller) => lockRepeatedly(`node${caller}`)));
  return (1000 * locks) / (performance.now() - began);
}

for await (const line of createInterface({ input: process.stdin })) {
  const [callers, duration] = line.split(" ").map(Number);
  console.log(await locksPerSecond(callers, duration));
}
