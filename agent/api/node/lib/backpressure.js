// Starts a large batch of calls as fast as the agent completes them. Promise.all would otherwise open
// a connection for each call, and thousands of simultaneous locks exceed the agent's timeout for Redis.
"use strict";

const { setImmediate } = require("./builtins.js").timers; // fake timers in tests replace the global one
const { PeerError, Unavailable } = require("./errors.js");
const { onAbort } = require("./waiting.js");

const WINDOW = 64; // calls
const TICK = 25; // delays are counted in ticks, because a blocked event loop says nothing about the agent
const PARKED_TICKS = 4; // such a call is probably waiting for a lock, and no longer counts
const STALLED_TICKS = 80; // the agent may be hung, so all calls start, and with them their timeouts

class Backpressure {
  /** @type {Set<{ ticks: number }>} */
  #running = new Set();
  /** @type {Set<() => void>} */
  #queue = new Set();
  #silentTicks = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #lowPriority;

  /** @param {{ lowPriority?: boolean }} options with lowPriority, other requests get a freed connection first */
  constructor({ lowPriority = false } = {}) {
    this.#lowPriority = lowPriority;
  }

  /** @template T @param {() => Promise<T>} call @param {AbortSignal} [signal] @returns {Promise<T>} */
  async run(call, signal) {
    const slot = { ticks: 0 };
    if (this.#queue.size === 0 && this.#running.size < WINDOW) this.#running.add(slot);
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
      if (this.#timer && this.#lowPriority) setImmediate(() => this.#advance());
      else if (this.#timer) this.#advance();
    }
  }

  /** @param {{ ticks: number }} slot @param {AbortSignal} [signal] @returns {Promise<void>} */
  #waitFor(slot, signal) {
    if (!this.#timer) {
      this.#silentTicks = 0;
      this.#timer = setInterval(() => this.#tick(), TICK);
    }
    return new Promise((resolve, reject) => {
      const start = () => {
        unlisten();
        this.#running.add(slot);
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

  /** @returns {void} */
  #forgetParked() {
    for (const slot of this.#running) {
      slot.ticks++;
      if (slot.ticks >= PARKED_TICKS) this.#running.delete(slot);
    }
  }
}

exports.Backpressure = Backpressure;
