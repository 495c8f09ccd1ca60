// A lock, held as a resumable lease that is renewed in the background.

import { basename } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { hasType, LockLost, Unavailable, warn } from "./errors.js";
import { resultOf, segment } from "./transport.js";

const FOREVER = 100 * 365 * 86_400_000; // the agent takes no wait without a limit
const RETRY_PAUSE = 100;
const RENEW_AFTER = 25; // a shorter hold needs no second connection
const RELEASE_TIMEOUT = 3000; // covers a restart of the agent
const MARGIN = 0.1; // the share of the time to live that is left for stopping the work

/** @typedef {import("./transport.js").Transport} Transport */
/** @typedef {import("../types.js").LockOptions} LockOptions */

/**
 * @template T
 * @param {Transport} transport @param {string} name @param {LockOptions} options
 * @param {import("../types.js").Work<T>} work @returns {Promise<T>}
 */
export async function withLock(transport, name, options, work) {
  const lease = await acquire(transport, name, options);
  const passOn = () => lease.stop.abort(options.signal?.reason);
  options.signal?.addEventListener("abort", passOn);
  const lock = {
    fence: lease.fence,
    signal: lease.stop.signal,
    get held() {
      return lease.check();
    },
  };
  let result;
  try {
    options.signal?.throwIfAborted();
    if (!lock.held) throw lease.loss; // this process was paused while the grant arrived
    result = await work(lock);
  } catch (error) {
    // Node's own functions wrap the reason of a signal in an AbortError.
    throw lease.loss && error instanceof Error && error.cause === lease.loss ? lease.loss : error;
  } finally {
    options.signal?.removeEventListener("abort", passOn);
    await lease.release();
  }
  if (lease.loss) throw lease.loss;
  return result;
}

/** @param {Transport} transport @param {string} name @param {LockOptions} options @returns {Promise<Lease>} */
async function acquire(transport, name, { wait = FOREVER, ttl = 15_000, slots, shared, signal }) {
  if (!(wait >= 0) || !Number.isFinite(ttl)) throw new RangeError("wait and ttl must be milliseconds, 0 or more");
  const end = performance.now() + Math.min(wait, FOREVER);
  const holder = { pid: process.pid, command: basename(process.argv[1] ?? "node") };
  for (let restarting = false; ; restarting = true) {
    const sent = performance.now();
    const left = Math.ceil(Math.max(end - sent, 0));
    const body = { ...holder, wait_ms: left, ttl_ms: Math.round(ttl), slots, shared, resumable: true };
    try {
      const timeout = left + transport.timeout;
      const answer = await transport.request("POST", `/v1/locks/${segment(name)}`, { body, timeout, signal });
      return new Lease(transport, name, sent, answer);
    } catch (error) {
      signal?.throwIfAborted();
      const stillAway = restarting && hasType(error, "unreachable");
      const mayReturn = stillAway || hasType(error, "cut", "stopping");
      if (!mayReturn || performance.now() >= end) throw error;
      if (!restarting) warn(`the wait for lock "${name}" goes on when the agent is back`, error);
    }
    await sleep(RETRY_PAUSE);
  }
}

class Lease {
  stop = new AbortController();
  /** @type {LockLost | undefined} */
  loss;
  #call;
  #name;
  #deadline = 0;
  #released = false;
  #reason = "it was not renewed in time";

  /**
   * @param {Transport} transport @param {string} name @param {number} sent when the request was sent
   * @param {import("./transport.js").Answer} answer
   */
  constructor(transport, name, sent, answer) {
    const grant = resultOf(answer);
    if (grant?.name !== name) {
      throw new Unavailable(`the response does not grant lock "${name}"`, "bad-answer", "see `peer status`");
    }
    this.fence = BigInt(/[{,]\s*"fence":\s*(\d+)/.exec(answer.text)?.[1] ?? grant.fence); // JSON.parse rounds it
    this.#name = name;
    /** @type {(action: string, deadline: number, fields?: object) => Promise<any>} */
    this.#call = async (action, deadline, fields) => {
      const options = {
        body: { lease: grant.lease, ...fields },
        timeout: Math.max(deadline - performance.now(), 1),
        via: answer.endpoint, // at any other, the agent would take this for another user
        background: action === "renew",
      };
      return resultOf(await transport.request("POST", `/v1/locks/${segment(name)}/${action}`, options));
    };
    this.#extend(sent, grant);
    setTimeout(() => this.#renewUntilTheEnd(), RENEW_AFTER).unref();
  }

  /** @returns {boolean} whether the lock is held; a deadline that has passed is a loss from now on */
  check() {
    if (this.#released) return false;
    if (performance.now() >= this.#deadline) {
      const fix = "another process may have worked meanwhile: check the fence, or raise ttl";
      this.#lose(new LockLost(`lock "${this.#name}" was lost: ${this.#reason}`, "lock-lost", fix));
    }
    return !this.loss;
  }

  /** @returns {Promise<void>} */
  async release() {
    this.check();
    this.#released = true;
    const end = performance.now() + RELEASE_TIMEOUT;
    for (let maybeReleased = false; ; await sleep(RETRY_PAUSE)) {
      try {
        await this.#call("release", end, {});
      } catch (error) {
        if (hasType(error, "cut", "stopping", "unreachable") && performance.now() < Math.min(end, this.#deadline)) {
          maybeReleased ||= !hasType(error, "unreachable");
          continue;
        }
        if (!(error instanceof LockLost)) warn(`failed to release lock "${this.#name}", which will expire`, error);
        else if (!maybeReleased) this.#lose(error);
      }
      return;
    }
  }

  /** @param {LockLost} loss @returns {void} */
  #lose(loss) {
    this.loss ??= loss;
    this.stop.abort(this.loss);
  }

  /** @param {number} sent @param {Record<string, number>} lease @returns {void} */
  #extend(sent, lease) {
    const written = Math.min(sent + lease.elapsed_ms, performance.now()); // the answer may have been delayed since
    this.#deadline = written + lease.expires_in_ms - MARGIN * lease.ttl_ms;
  }

  /** @returns {Promise<void>} */
  async #renewUntilTheEnd() {
    let whenDue = true; // the agent answers when the renewal is due, or at once when the lock is lost
    while (this.check()) {
      const sent = performance.now();
      try {
        const lease = await this.#call("renew", this.#deadline, { wait: whenDue });
        whenDue = true;
        if (this.check()) this.#extend(sent, lease); // a late answer revives nothing
      } catch (error) {
        if (error instanceof LockLost && !this.#released) this.#lose(error);
        this.#reason = String(error);
        whenDue = false;
        const pause = Math.max(Math.min(RETRY_PAUSE, this.#deadline - performance.now()), 0);
        await sleep(pause, undefined, { ref: false });
      }
    }
  }
}
