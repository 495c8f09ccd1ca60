// Repeats a lease's renewal from a worker thread while the event loop is blocked.
//
// The thread only sends a prepared request, and writes the new expiry to shared memory, where
// synchronous code can read it. lease.js decides what that means. A process has one such thread.
"use strict";

const { threads, timers } = require("./builtins.js");
const { warn } = require("./errors.js");
const { ENDED, EXPIRES_AT, SOURCE, STOP_AT } = require("./standby-thread.js");
const { now, unref } = require("./waiting.js");

const IDLE_CHECK = 60_000; // the thread ends if no lock was held between two checks

/**
 * @typedef {object} Task
 * @property {import("node:https").RequestOptions} request
 * @property {string} body
 * @property {number} fence a response with another fence is a failure
 * @property {number[]} finalStatuses those that mean that the lease has ended
 * @property {number} ttl
 * @property {number} expiresAt the thread gives up then, unless it has renewed the lease
 * @property {number} due when to send the first request
 * @property {number} period
 * @property {number} retryPause
 */

/** @type {import("node:worker_threads").Worker | undefined} */
let thread;
let failed = false;
let active = 0; // tasks
let recentlyUsed = false;

/** One task of the thread. */
class Standby {
  #cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT));
  #stopped = false;

  /** @param {Task} task @param {number} stopAt */
  constructor(task, stopAt) {
    active++;
    this.stopAt(stopAt);
    try {
      if (!failed) thread ??= startThread();
      thread?.postMessage({ ...task, cells: this.#cells, postedAt: now() });
    } catch (error) {
      giveUp(error);
    }
  }

  /** @returns {number} when the lease expires according to the thread's last renewal, or 0 */
  get expiresAt() {
    return Math.max(this.#read(), 0);
  }

  /** @returns {boolean} whether the agent has declared the lease ended */
  get ended() {
    return this.#read() === ENDED;
  }

  /** @param {number} time when the thread must send no more requests @returns {void} */
  stopAt(time) {
    if (!this.#stopped) Atomics.store(this.#cells, STOP_AT, BigInt(Math.floor(Math.min(time, Number.MAX_SAFE_INTEGER))));
  }

  /** @returns {void} */
  stop() {
    if (this.#stopped) return;
    this.stopAt(0);
    this.#stopped = true;
    active--;
    recentlyUsed = true;
  }

  /** @returns {number} */
  #read() {
    return Number(Atomics.load(this.#cells, EXPIRES_AT));
  }
}

/** @returns {import("node:worker_threads").Worker} */
function startThread() {
  // The application's options could preload its own modules, or turn SOURCE into an ES module.
  const worker = new threads.Worker(SOURCE, { eval: true, execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } });
  worker.on("error", giveUp);
  worker.unref();
  const idleCheck = timers.setInterval(() => {
    const idle = active === 0 && !recentlyUsed;
    recentlyUsed = false;
    if (!idle) return;
    timers.clearInterval(idleCheck);
    thread = undefined;
    worker.terminate();
  }, IDLE_CHECK);
  unref(idleCheck);
  return worker;
}

/** @param {unknown} error @returns {void} */
function giveUp(error) {
  if (!failed) warn("failed to use a worker thread, so locks are not renewed while the event loop is blocked", error);
  failed = true;
}

module.exports = { Standby };
