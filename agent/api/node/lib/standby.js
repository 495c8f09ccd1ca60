// Repeats a lease's renewal from a worker thread while the event loop is blocked.
//
// The thread only sends a prepared request, and writes the new expiry to shared memory, where
// synchronous code can read it. lease.js decides what that means. A process has one such thread.
"use strict";

const { fs, threads } = require("./builtins.js");
const { warn } = require("./errors.js");
const { ENDED, EXPIRES_AT, SOURCE, STOP_AT } = require("./standby-thread.js");
const { now } = require("./waiting.js");

const RESTART_PAUSE = 1000; // a start that keeps failing would otherwise keep a core busy
const CODE_RANGE_MB = 8; // V8 reserves hundreds by default, and aborts the process if `ulimit -v` forbids that
// V8 also aborts the process if a thread's other reservations fail. On Node 26 they take up to 531 MB of address
// space, and each thread that calls malloc meanwhile may reserve another 64 MB.
const THREAD_SPACE_MB = 768;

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
let failedAt = -Infinity;
/** @type {unknown} why the last thread failed */
let failure;
let warned = false;
let activeTasks = 0;
let owners = 0;
// A test runner may load this module once for each of hundreds of files.
const collectedOwners = new FinalizationRegistry(() => {
  owners--;
  if (owners > 0) return;
  thread?.terminate();
  thread = undefined;
});

/**
 * Starts the thread, and keeps it until owner is garbage. It must not wait for the first lock, because
 * Node cannot start a thread once a deployment has removed the working directory.
 * @param {object} owner @returns {void}
 */
function keepThreadFor(owner) {
  owners++;
  collectedOwners.register(owner, undefined);
  ensureThread();
}

/** One task of the thread. */
class Standby {
  #cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT));
  #stopped = false;

  /** @param {Task} task @param {number} stopAt */
  constructor(task, stopAt) {
    activeTasks++;
    this.stopAt(stopAt);
    ensureThread();
    try {
      if (thread) thread.postMessage({ ...task, cells: this.#cells, postedAt: now() });
      else warnOnce(failure);
    } catch (error) {
      warnOnce(error);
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
    activeTasks--;
  }

  /** @returns {number} */
  #read() {
    return Number(Atomics.load(this.#cells, EXPIRES_AT));
  }
}

/** @returns {void} */
function ensureThread() {
  if (thread || now() - failedAt < RESTART_PAUSE) return;
  try {
    thread = startThread();
  } catch (error) {
    recordFailure(error);
  }
}

/** @returns {import("node:worker_threads").Worker} */
function startThread() {
  if (freeAddressSpaceMB() < THREAD_SPACE_MB) {
    throw new Error(`the limit on address space leaves less than the ${THREAD_SPACE_MB} MB that a thread needs; raise \`ulimit -v\` or LimitAS`);
  }
  // The application's options could preload its own modules, or turn SOURCE into an ES module.
  const env = { ...process.env, NODE_OPTIONS: "" };
  const worker = new threads.Worker(SOURCE, { eval: true, execArgv: [], env, resourceLimits: { codeRangeSizeMb: CODE_RANGE_MB } });
  worker.on("error", (error) => {
    if (thread === worker) recordFailure(error);
  });
  worker.unref();
  return worker;
}

/** @returns {number} how much `ulimit -v` leaves to this process, or Infinity if there is no limit or it is unknown */
function freeAddressSpaceMB() {
  try {
    const limit = /^Max address space +(\d+)/m.exec(fs.readFileSync("/proc/self/limits", "utf8"));
    const usedKB = limit && /^VmSize:\s*(\d+)/m.exec(fs.readFileSync("/proc/self/status", "utf8"));
    return limit && usedKB ? (Number(limit[1]) / 1024 - Number(usedKB[1])) / 1024 : Infinity;
  } catch {
    return Infinity; // only Linux has these files
  }
}

/**
 * Makes a later task start a new thread. Each renewal by the event loop creates such a task.
 * @param {unknown} error @returns {void}
 */
function recordFailure(error) {
  thread = undefined;
  failure = error;
  failedAt = now();
  if (activeTasks > 0) warnOnce(error);
}

/** @param {unknown} error @returns {void} */
function warnOnce(error) {
  if (!warned) warn("failed to use a worker thread, so locks are not renewed while the event loop is blocked", error);
  warned = true;
}

exports.keepThreadFor = keepThreadFor;
exports.Standby = Standby;
