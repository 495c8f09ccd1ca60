// The rules of holding a lock: a resumable lease, its deadline, its renewal and its release.
"use strict";

/** @import { Request, Response } from "./http.js" */
/** @import { Transport } from "./transport.js" */
const { hasType, LockLost, warn } = require("./errors.js");
const { malformed, resultOf, segment } = require("./http.js");
const { Limit } = require("./limit.js");
const { AGENT_DOWN, RETRY_PAUSE } = require("./outage.js");
const { RELEASE_WINDOW } = require("./restart.js");
const { Standby } = require("./standby.js");
const { checkOnRead, now, sleep, unref } = require("./waiting.js");

const RENEW_AFTER = 25; // a shorter hold needs no second connection
const RELEASE_TIMEOUT = 8000; // outlasts the 7 s for which the agent may wait for a stalled Redis
const OVERLOADED = "too-many-streams"; // the agent has not executed the request
const MARGIN = 0.1; // the share of the time to live that is left for stopping the critical section
const RENEWAL_PERIOD = 1 / 8; // the share of the time to live after which the agent finds a renewal due
const OVERDUE = 1 / 5; // and the share after which the event loop counts as blocked
const LOST_STATUSES = [404, 409];
const LOST_FIX = "another process may have held it meanwhile: check the fence, or raise ttl";
// Only the text of the agent's error tells an expiry from other losses. Any other text counts as a loss.
const EXPIRED = /not renewed in time|cannot be resumed/;

/** One grant of a lock. */
class Lease {
  stop = new AbortController();
  /** @type {LockLost | undefined} */
  loss;
  suspended = false; // its leader has been told to stop, and keeps the lock meanwhile
  /** @type {AbortSignal | undefined} */
  #signal;
  #transport;
  #endpoint; // at any other, the agent would take this process for another user
  #grant;
  #atLeast;
  #deadline;
  /** @type {Limit | undefined} */
  #limit;
  #finished = false; // the holder has asked for the release, which may still be queued
  #released = false;
  /** @type {unknown} */
  #renewalError;
  /** @type {NodeJS.Timeout | undefined} */
  #renewalTimer;
  /** @type {Standby | undefined} */
  #standby;

  /** @param {Transport} transport @param {string} name @param {number | undefined} atLeast @param {Response} response */
  constructor(transport, name, atLeast, response) {
    const grant = resultOf(response);
    if (grant.name !== name || !grant.lease) throw malformed(response, `does not grant lock "${name}"`);
    this.name = name;
    this.fence = BigInt(/[{,]\s*"fence":\s*(\d+)/.exec(response.text)?.[1] ?? grant.fence); // JSON.parse rounds it
    this.#transport = transport;
    this.#endpoint = response.endpoint;
    this.#grant = grant;
    this.#atLeast = atLeast;
    this.#deadline = deadlineOf(grant, response.sent);
  }

  /** @returns {boolean} whether the lock is held; a deadline that has passed is a loss from now on */
  check() {
    if (this.#released || this.loss) return false;
    this.#readStandby();
    if (this.#limit && this.#limit.end <= Math.min(now(), this.#deadline)) {
      this.#lose(this.#limit.exceed());
      return false;
    }
    const ended = this.#standby?.ended;
    if (now() < this.#deadline && !ended) return true;
    if (this.#finished) return false;
    const cause = ended ? undefined : this.#renewalError;
    const reason = ended ? "it expired or was released by force while the event loop was blocked" : "it was not renewed in time";
    this.#lose(new LockLost(`lock "${this.name}" was lost: ${cause ?? reason}`, "lock-lost", LOST_FIX, cause ? { cause } : {}));
    return false;
  }

  /** @param {number | undefined} atMost @returns {void} */
  startLimit(atMost) {
    if (atMost === undefined) return;
    this.#limit = new Limit(this.name, atMost);
    this.#standby?.stopAt(this.#limit.end);
    this.#limit.watch(() => this.check());
  }

  /** @returns {void} */
  extend() {
    if (!this.#limit || !this.check()) return;
    this.#limit.restart();
    this.#standby?.stopAt(this.#limit.end);
  }

  /** @returns {AbortSignal} created at the first use, because many holders never need it */
  get signal() {
    this.#signal ??= checkOnRead(this.stop.signal, () => this.check());
    return this.#signal;
  }

  /**
   * Stops whatever still follows the signal. If the lock was lost, the loss remains the reason.
   * @param {string} message @param {ErrorOptions} [options] @returns {void}
   */
  abort(message, options) {
    if (this.check()) this.stop.abort(Object.assign(new Error(message, options), { name: "AbortError" }));
  }

  /**
   * Starts the renewals. A grant that a busy or paused process has read late is renewed first.
   * @returns {Promise<void>} rejects with LockLost if the grant has expired
   */
  async start() {
    if (this.#deadline - now() < this.#grant.ttl_ms / 2) this.#deadline = await this.#renew({});
    if (!this.check()) throw this.loss;
    this.#replaceStandby();
    this.#renewalTimer = unref(setTimeout(() => this.#keep(), RENEW_AFTER));
  }

  /** @returns {Promise<void>} never rejects, but sets loss if the lock had ended before */
  release() {
    this.check();
    this.#finished = true;
    this.#standby?.stop();
    this.#limit?.stop();
    this.#limit = undefined;
    return this.#transport.queues.releases.run(() => this.#release());
  }

  /** @returns {Promise<void>} */
  async #release() {
    this.#released = true;
    clearTimeout(this.#renewalTimer);
    const end = now() + RELEASE_WINDOW;
    let maybeReleased = false;
    /** @param {unknown} error */
    const retryable = (error) => {
      if (!hasType(error, ...AGENT_DOWN, OVERLOADED)) return false;
      maybeReleased ||= !hasType(error, "unreachable", OVERLOADED);
      const mayReturn = now() < end || this.#transport.mayBeRestart(error);
      return mayReturn && now() < this.#deadline;
    };
    try {
      // The response may report a loss, so other holders' synchronous work must not time it out.
      await this.#transport.retry(() => this.#call("release", { deadline: now() + RELEASE_TIMEOUT, soft: true }), retryable);
    } catch (error) {
      if (!(error instanceof LockLost)) warn(`failed to release lock "${this.name}", which will expire`, error);
      else if (!maybeReleased) this.#lose(error);
    }
  }

  /** @returns {Promise<void>} frees the lock in spite of atLeast, because the job has not started */
  releaseUnused() {
    this.#atLeast &&= 0;
    return this.release();
  }

  /** @param {LockLost} loss @returns {void} */
  #lose(loss) {
    // An expiry after the holder has finished is harmless. A lock that was taken away is a loss however
    // late the news is read, because the holder may still have been working.
    if (this.#finished && now() >= this.#deadline && EXPIRED.test(loss.message)) return;
    this.loss ??= loss;
    this.#standby?.stop();
    this.stop.abort(this.loss);
  }

  /** @returns {void} has the standby thread take over unless the event loop renews the lease in time */
  #replaceStandby() {
    if (this.#finished) return;
    const { fence, ttl_ms: ttl } = this.#grant;
    const expiresAt = this.#deadline + MARGIN * ttl;
    const task = {
      ...this.#transport.prepare(this.#request("renew"), this.#endpoint),
      fence,
      finalStatuses: LOST_STATUSES,
      ttl,
      expiresAt,
      due: expiresAt - ttl + OVERDUE * ttl,
      period: RENEWAL_PERIOD * ttl,
      retryPause: RETRY_PAUSE,
    };
    this.#standby?.stop();
    this.#standby = new Standby(task, this.#limit?.end ?? Infinity);
  }

  /** @returns {void} */
  #readStandby() {
    if (this.#standby) this.#deadline = Math.max(this.#deadline, this.#standby.expiresAt - MARGIN * this.#grant.ttl_ms);
  }

  /** @returns {Promise<void>} */
  async #keep() {
    let whenDue = true; // the agent responds when the renewal is due, or at once when the lock is lost
    while (this.check()) {
      try {
        const deadline = await this.#renew({ deadline: this.#deadline, background: true, signal: this.#limit?.signal }, whenDue);
        if (!this.check()) return; // a late response revives nothing
        this.#deadline = Math.max(this.#deadline, deadline);
        this.#replaceStandby();
        this.#renewalError = undefined;
        whenDue = true;
      } catch (error) {
        if (this.#released) return;
        if (error instanceof LockLost) return this.#lose(error);
        this.#renewalError = error;
        whenDue = false;
        await sleep(Math.min(RETRY_PAUSE, this.#deadline - now()), { background: true });
      }
    }
  }

  /** @param {CallOptions} options @param {boolean} [wait] @returns {Promise<number>} the new deadline */
  async #renew(options, wait) {
    const response = await this.#call("renew", options, wait);
    const renewal = resultOf(response);
    if (renewal.suspended && !this.stop.signal.aborted) {
      this.suspended = true;
      this.abort(`the election "${this.name}" is suspended`);
    }
    return deadlineOf(renewal, response.sent);
  }

  /** @param {string} action @param {CallOptions} options @param {boolean} [wait] @returns {Promise<Response>} */
  async #call(action, { deadline, background, soft, signal }, wait) {
    const request = this.#request(action, wait);
    const response = await this.#transport.request(request, { deadline, background, soft, signal, via: this.#endpoint });
    const { name, fence } = resultOf(response);
    if (name !== this.name || fence !== this.#grant.fence) {
      throw malformed(response, `is not about this grant of lock "${this.name}"`);
    }
    return response;
  }

  /** @param {string} action @param {boolean} [wait] @returns {Request} */
  #request(action, wait) {
    // A restarted agent may not know at_least_ms, so each request repeats it.
    const body = { lease: this.#grant.lease, at_least_ms: this.#atLeast, wait };
    return { method: "POST", path: `/v1/locks/${segment(this.name)}/${action}`, body };
  }
}

/** @typedef {{ deadline?: number, background?: boolean, soft?: boolean, signal?: AbortSignal }} CallOptions */

/** @param {Record<string, number>} lease @param {number} sent when its request was sent @returns {number} */
function deadlineOf(lease, sent) {
  const written = Math.min(sent + lease.elapsed_ms, now()); // the response may have been delayed since
  return written + lease.expires_in_ms - MARGIN * lease.ttl_ms;
}

exports.Lease = Lease;
