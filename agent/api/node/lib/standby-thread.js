// The program of the thread in standby.js. It is a string because a bundler would leave a separate
// file behind, and may rewrite a function so that it no longer runs outside its module.
"use strict";

/** The indexes of a task's shared cells, which hold times on the clock of the main thread. */
const STOP_AT = 0; // written by the main thread
const EXPIRES_AT = 1; // written by the standby thread
/** The value at EXPIRES_AT once the agent has declared the lease ended. */
const ENDED = -1;

const SOURCE = String.raw`
"use strict";
const { parentPort } = require("node:worker_threads");
const { setTimeout: sleep } = require("node:timers/promises");

const MAX_SLEEP = 1000; // a finished task is dropped within this time
const POOL = { keepAlive: true, timeout: 5000, maxSockets: 64 };
const pools = {};

function send({ request, body, ttl }) {
  const http = require(request.protocol === "https:" ? "node:https" : "node:http");
  pools[request.protocol] ??= new http.Agent(POOL);
  const options = { ...request, agent: pools[request.protocol], signal: AbortSignal.timeout(ttl) };
  return new Promise((resolve, reject) => http.request(options, resolve).on("error", reject).end(body));
}

async function renew(task, sent) {
  const response = await send(task);
  let text = "";
  for await (const chunk of response) text += chunk;
  if (task.finalStatuses.includes(response.statusCode)) return ${ENDED};
  const lease = JSON.parse(text);
  if (lease.fence !== task.fence) throw new Error(text);
  return sent + lease.elapsed_ms + lease.expires_in_ms;
}

parentPort.on("message", async (task) => {
  // Threads share no clock. This one lags behind the main thread's, so no expiry is reported too late.
  const offset = task.postedAt - performance.now();
  const now = () => performance.now() + offset;
  let { due, expiresAt } = task;
  while (now() < Math.min(expiresAt, Number(Atomics.load(task.cells, ${STOP_AT})))) {
    const time = now();
    if (time < due) {
      await sleep(Math.min(due - time, MAX_SLEEP));
      continue;
    }
    try {
      expiresAt = await renew(task, time);
      Atomics.store(task.cells, ${EXPIRES_AT}, BigInt(Math.floor(expiresAt)));
      due = time + task.period;
    } catch {
      due = now() + task.retryPause;
    }
  }
});
`;

module.exports = { ENDED, EXPIRES_AT, SOURCE, STOP_AT };
