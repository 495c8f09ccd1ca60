// The rules of atMost: how long the application may hold a lock without calling extend.
"use strict";

const { util } = require("./builtins.js");
const { LockLost, warn } = require("./errors.js");
const { MAX_TIMER, now, setDeadline } = require("./waiting.js");

/** @param {unknown} atMost @returns {void} */
function checkAtMost(atMost) {
  if (atMost === undefined) return;
  const valid = typeof atMost === "number" && atMost > 0;
  if (!valid) throw new RangeError(`atMost must be a positive number of milliseconds, not ${util.inspect(atMost)}; omit it for no limit`);
}

/** The clock of one grant. It starts when it is created. */
class Limit {
  #name;
  #atMost;
  #exceeded = new AbortController();
  /** Cancels the waiting renewal. The lock's own signal cannot, because renewals outlast a caller's abort. */
  signal = this.#exceeded.signal;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /** @param {string} name @param {number} atMost */
  constructor(name, atMost) {
    this.#name = name;
    this.#atMost = atMost;
    this.end = now() + atMost;
  }

  /** @returns {void} */
  restart() {
    this.end = now() + this.#atMost;
  }

  /**
   * Calls check whenever the time may be up, until it returns false.
   * @param {() => boolean} check @returns {void}
   */
  watch(check) {
    this.#timer = setDeadline(Math.min(this.end, now() + MAX_TIMER / 2), () => {
      if (check()) this.watch(check);
    });
  }

  /** @returns {void} */
  stop() {
    clearTimeout(this.#timer);
  }

  /** @returns {LockLost} the loss, which is also logged, because hung code will never see it */
  exceed() {
    const detail = `lock "${this.#name}" was lost: it was held for longer than atMost (${this.#atMost} ms)`;
    const fix = "find out where your code hangs; if it is only slow, call extend() as it makes progress, or raise atMost";
    const loss = new LockLost(detail, "lock-lost", fix);
    this.#exceeded.abort(loss);
    warn("stopped renewing a lock", loss);
    return loss;
  }
}

exports.checkAtMost = checkAtMost;
exports.Limit = Limit;
