// The rules of lead: which failures it outlasts, what it logs, and how long it pauses.
"use strict";

const { events, util } = require("./builtins.js");
const { isCausedBy, LockLost, typeOf, warn } = require("./errors.js");
const { Suspended, withLock } = require("./lock.js");
const { MAX_TIMER, now, sleep } = require("./waiting.js");

const RETRY_PAUSE = 500;
const FIRST_BACKOFF = 1000;
const MAX_BACKOFF = 30_000; // a leadership that lasts this long also resets the backoff

/**
 * @param {import("./waiter.js").Waiter} waiter @param {import("../types.js").Work<unknown>} work
 * @returns {Promise<void>}
 */
async function lead(waiter, work) {
  const { name, signal } = waiter;
  const campaign = new Campaign(name);
  /** @type {typeof work} */
  const run = (lock) => {
    campaign.won();
    return work(lock);
  };
  while (!signal?.aborted) {
    const keepAlive = setInterval(() => {}, MAX_TIMER); // work may be waiting for nothing but its signal
    try {
      await withLock(waiter, run, stepDown);
      return;
    } catch (error) {
      if (!signal?.aborted) await sleep(campaign.pauseAfter(error), { signal });
      else if (!isCausedBy(error, signal.reason) && !(error instanceof Suspended)) warn(`the leader of "${name}" failed while stopping`, util.inspect(error));
    } finally {
      clearInterval(keepAlive);
    }
  }
}

/** @param {import("./lease.js").Lease} lease @returns {void} */
function stepDown(lease) {
  const { name, signal } = lease;
  if (!signal.aborted && hasListeners(signal)) {
    const fix = 'returning gives up the leadership; to stay the leader, wait for the abort with `await events.once(lock.signal, "abort")`';
    warn(`the leader of "${name}" returned while it was still listening to lock.signal`, fix);
  }
  lease.abort(`the leader of "${name}" returned`);
}

/** @param {AbortSignal} signal @returns {boolean} */
function hasListeners(signal) {
  try {
    return events.getEventListeners(signal, "abort").length > 0;
  } catch {
    return false; // Node cannot inspect another implementation's signal, such as jsdom's
  }
}

class Campaign {
  #name;
  /** @type {number | undefined} */
  #leadingSince;
  #backoff = FIRST_BACKOFF;
  #logged = "";

  /** @param {string} name */
  constructor(name) {
    this.#name = name;
  }

  /** @returns {void} */
  won() {
    this.#leadingSince = now();
    this.#logged = "";
  }

  /**
   * Logs a failure, or throws it if the arguments are wrong.
   * @param {unknown} error @returns {number} the pause before the next attempt
   */
  pauseAfter(error) {
    if (this.#leadingSince === undefined) return this.#pauseAfterRequest(error);
    if (error instanceof Suspended) {
      this.#leadingSince = undefined;
      warn(`the election "${this.#name}" is suspended`, "this process leads again after `peer resume`");
      return 0;
    }
    if (now() - this.#leadingSince > MAX_BACKOFF) this.#backoff = FIRST_BACKOFF;
    this.#leadingSince = undefined;
    const pause = this.#backoff;
    this.#backoff = Math.min(2 * pause, MAX_BACKOFF);
    const next = `campaigning again in ${pause / 1000} s`;
    if (error instanceof LockLost) warn(`leadership of "${this.#name}" lost; ${next}`, error);
    else warn(`the leader of "${this.#name}" failed; ${next}`, util.inspect(error));
    return pause;
  }

  /** @param {unknown} error @returns {number} */
  #pauseAfterRequest(error) {
    const reason = typeOf(error) || String(error);
    if (reason === "bad-request") throw error;
    if (reason !== this.#logged) warn(`failed to campaign for "${this.#name}"; retrying`, error);
    this.#logged = reason;
    return RETRY_PAUSE;
  }
}

exports.lead = lead;
