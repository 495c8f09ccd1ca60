// Spreads a burst of requests over turns of the event loop.
//
// Node connects at once, but writes a request only in a later turn. An agent with 256 connections
// closes those that have been silent for 100 ms, so most calls of a large burst would fail.

const STARTS_PER_TURN = 16; // a few milliseconds of work

/** @type {((value?: unknown) => void)[]} */
const waiting = [];
let started = 0; // in this turn

/** @returns {Promise<void>} resolves when a request may start; it never waits for the agent */
export async function pace() {
  if (started === 0) setImmediate(beginTurn);
  if (started < STARTS_PER_TURN) started++;
  else await new Promise((resolve) => waiting.push(resolve));
}

/** @returns {void} */
function beginTurn() {
  const batch = waiting.splice(0, STARTS_PER_TURN);
  started = batch.length;
  if (started > 0) setImmediate(beginTurn);
  for (const start of batch) start();
}
