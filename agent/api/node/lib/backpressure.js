// Starts a large batch of calls as fast as the agent completes them. Promise.all would otherwise open
// a connection for each call, and thousands of simultaneous locks exceed the agent's timeout for Redis.
"use strict";

const { PeerError, Unavailable } = require("./errors.js");
const { now, onAbort } = require("./waiting.js");

const WINDOW = 64; // calls
const PARKED_AFTER = 100; // such a call is probably waiting for a lock, and no longer counts
const TICK = 25;
const STALLED_TICKS = 80; // the agent may be hung, so all calls start, and with them their timeouts

class Backpressure {
  /** @type {Set<{ started: number }>} oldest first */
  #running = new Set();
  /** @type {Set<() => void>} */
  #queue = new Set();
  #silentTicks = 0; // not a time, because a blocked event loop says nothing about the agent
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /** @template T @param {() => Promise<T>} call @param {AbortSignal} [signal] @returns {Promise<T>} */
  async run(call, signal) {
    const slot = { started: 0 };
    if (this.#queue.size === 0 && this.#running.size < WINDOW) this.#occupy(slot);
    else await this.#waitFor(slot, signal);
    try {
      const result = await call();
      this.#silentTicks = 0;
      return result;
    } catch (error) {
      const refused = error instanceof PeerError && !(error instanceof Unavailable);
      if (refused) this.#silentTicks = 0;
      throw error;
    } finally {
      this.#running.delete(slot);
      if (this.#timer) this.#advance();
    }
  }

  /** @param {{ started: number }} slot @param {AbortSignal} [signal] @returns {Promise<void>} */
  #waitFor(slot, signal) {
    if (!this.#timer) {
      this.#silentTicks = 0;
      this.#timer = setInterval(() => this.#tick(), TICK);
    }
    return new Promise((resolve, reject) => {
      const start = () => {
        unlisten();
        this.#occupy(slot);
        resolve();
      };
      this.#queue.add(start);
      const unlisten = onAbort(signal, () => {
        this.#queue.delete(start);
        reject(signal?.reason);
      });
    });
  }

  /** @returns {void} */
  #tick() {
    this.#silentTicks++;
    this.#forgetParked();
    this.#advance();
  }

  /** @returns {void} */
  #advance() {
    const stalled = this.#silentTicks >= STALLED_TICKS;
    for (const start of this.#queue) {
      if (!stalled && this.#running.size >= WINDOW) return;
      this.#queue.delete(start);
      start();
    }
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** @param {{ started: number }} slot @returns {void} */
  #occupy(slot) {
    slot.started = now();
    this.#running.add(slot);
  }

  /** @returns {void} */
  #forgetParked() {
    for (const slot of this.#running) {
      if (now() - slot.started < PARKED_AFTER) break;
      this.#running.delete(slot);
    }
  }
}

module.exports = { Backpressure };
