// Holds the lock "node" again and again, and keeps the same records as the witness.
//
// Usage: holder.cjs DIR HOST TTL_MS
"use strict";

const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Agent, PeerError } = require("../../../agent/api/node");

const HOLD_NS = 3_000_000_000n;
const [directory, host, ttl] = process.argv.slice(2);

async function work(lock) {
  const first = process.hrtime.bigint();
  const record = fs.openSync(`${directory}/holds/${host}-node-${first}`, "w");
  // The clock is read before the lock is checked, so a record never outlasts the lock.
  for (let last = first; lock.held && last - first < HOLD_NS; last = process.hrtime.bigint()) {
    fs.writeSync(record, `${first} ${String(last).padStart(20)} node ${host} ${lock.fence} false 0 0\n`, 0);
    await sleep(100);
  }
  fs.closeSync(record);
}

async function main() {
  const agent = new Agent();
  for (;;) {
    try {
      await agent.lock("node", { ttl: Number(ttl) }, work);
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      console.log(error.name, error.message);
      await sleep(1000);
    }
  }
}

main();
