// An Express service that uses peer. Every worker on every host runs this same code.

const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");
const { Agent, LockTimeout, PeerError } = require("@peerhq/client");
const express = require("express");

const PORT = 8002;
const PERIOD = 10_000; // milliseconds between runs of the job
const JOB_WAIT = 3000; // outlasts a restart of the agent
const JOB_AT_LEAST = 6000; // more than JOB_WAIT plus the clock difference, and less than PERIOD minus JOB_WAIT
const HUNG_AFTER = 60_000; // milliseconds without progress, after which a job or leader loses its lock
const STOP_DEADLINE = 25_000; // outlasts the slowest request, and fits into kill_timeout in pm2.json
const DATA = "data"; // stands in for your database

const agent = new Agent();
const fastapi = agent.fetcher("fastapi", { timeout: 5000 });
const app = express();

app.get("/hello", (request, response) => {
  response.json(`hello from express, process ${process.pid}`);
});

// Calls the other service. A GET is safe to repeat, so the fetcher moves on if an instance fails.
app.get("/relay", async (request, response) => {
  try {
    const hello = await fastapi("/hello");
    if (!hello.ok) throw new Error(`status ${hello.status}: ${await hello.text()}`);
    response.json(await hello.json());
  } catch (error) {
    console.warn("failed to call fastapi:", error);
    response.status(502).json({ detail: "failed to call fastapi" });
  }
});

// Reads, changes and writes a counter. Without the lock, concurrent requests would lose updates.
app.post("/counters/:id", async (request, response) => {
  const id = Number(request.params.id);
  if (!Number.isSafeInteger(id)) return response.status(422).json({ detail: "the id must be an integer" });
  const file = `${DATA}/counter-${id}`;
  // The wait is longer than the 15 seconds for which a dead host keeps a lock.
  const result = await agent.lock(`counter/${id}`, { wait: 20_000 }, async (lock) => {
    const value = fs.existsSync(file) ? Number(fs.readFileSync(file, "utf8")) : 0;
    await sleep(20); // your code goes here; pass lock.signal to anything slow
    lock.signal.throwIfAborted();
    const temporary = `${file}.${lock.fence}`;
    fs.writeFileSync(temporary, String(value + 1));
    fs.renameSync(temporary, file);
    return value + 1;
  });
  response.json(result);
});

/** @type {express.ErrorRequestHandler} */
const unavailable = (error, request, response, next) => {
  if (!(error instanceof PeerError)) return next(error);
  console.warn(`failed to serve a request: ${error}`);
  response.status(503).json({ detail: error.type });
};
app.use(unavailable);

/**
 * All workers wake up together. The first runs the job, and atLeast keeps the slower ones out.
 * @param {AbortSignal} signal
 */
async function runSchedule(signal) {
  while (!signal.aborted) {
    const period = Math.floor(Date.now() / PERIOD) + 1;
    let started = false;
    try {
      await sleep(period * PERIOD - Date.now(), undefined, { signal });
      const options = { wait: JOB_WAIT, atLeast: JOB_AT_LEAST, atMost: HUNG_AFTER, signal };
      await agent.lock("express/job", options, () => {
        started = true;
        return record("job", period);
      });
    } catch (error) {
      const anotherWasFirst = error instanceof LockTimeout && !started;
      if (!anotherWasFirst && !signal.aborted) console.error("failed to run the job:", error);
    }
  }
}

/**
 * Runs on one worker at a time, as a queue consumer would.
 * @param {import("@peerhq/client").Lock} lock
 */
async function lead(lock) {
  while (lock.held && !lock.signal.aborted) {
    record("leader", lock.fence);
    lock.extend();
    await sleep(100);
  }
}

/**
 * @param {string} kind
 * @param {number | bigint} number
 */
function record(kind, number) {
  fs.appendFileSync(`${DATA}/express-${kind}.log`, `${number} ${process.pid}\n`);
}

async function main() {
  const stop = new AbortController();
  process.on("SIGINT", () => stop.abort()); // from pm2
  process.on("SIGTERM", () => stop.abort());

  fs.mkdirSync(DATA, { recursive: true });
  const server = app.listen(PORT);
  await once(server, "listening");
  const announcement = await agent.announce("express", PORT, { required: false });
  process.send?.("ready"); // pm2 may now stop the worker that this one replaces

  await Promise.all([runSchedule(stop.signal), agent.lead("express/leader", { atMost: HUNG_AFTER, signal: stop.signal }, lead)]);

  await announcement.close();
  await sleep(1000); // keep serving until callers on other hosts know
  // Unlike server.close(), this spares a new connection whose request has not arrived yet.
  net.Server.prototype.close.call(server);
  setTimeout(() => server.closeIdleConnections(), 1000);
  await Promise.race([once(server, "close"), sleep(STOP_DEADLINE)]);
  // pm2 may just have passed this worker a connection, which would hang if the worker exited before returning it.
  await sleep(500);
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
