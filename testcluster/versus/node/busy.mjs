// One caller of a busy lock, through the agent. ../lock/busy.go runs several.
// For each line "MILLISECONDS" of its input, it takes the lock for that long. It then prints how often it has had
// the lock, and its longest wait in milliseconds.

import { createInterface } from "node:readline";

import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent();

for await (const line of createInterface({ input: process.stdin })) {
  const end = performance.now() + Number(line);
  let locks = 0;
  let longestWait = 0;
  while (performance.now() < end) {
    const asked = performance.now();
    await agent.lock("busy", () => {
      locks++;
      longestWait = Math.max(longestWait, performance.now() - asked);
    });
  }
  console.log(`${locks} ${longestWait}`);
}
