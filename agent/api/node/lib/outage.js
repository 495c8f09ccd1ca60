// Tells a restart of the agent, which calls wait for, from an outage, in which they fail at once.
"use strict";

const { AGENT_WINDOW, BOOT_WINDOW, NO_PEER_WINDOW } = require("./restart.js");

const RETRY_PAUSE = 100;

/** The types of the errors that a restart causes. Only after "cut" may the request have had an effect. */
const AGENT_DOWN = ["unreachable", "cut", "stopping"];
const NO_PEER = ["no-peers", "no-match", "no-owner"];

/**
 * @typedef {object} Evidence What the files of one agent show. The age of a missing file is infinite.
 * @property {number} sinceAlive
 * @property {number} socketAge since the agent started, or began to leave
 */

/** What all calls of one Agent have seen. It takes the time as an argument, and does no I/O. */
class Outage {
  #reached = false;
  #waitedForBoot = false;
  #downSince = Infinity;
  #unjoinedSince = Infinity; // such an agent grants locks, but cannot select instances
  #failedAt = -Infinity;
  #gapEndedAt = -Infinity; // the end of the last long gap between failures

  /** @param {string} type @param {number} at @returns {void} */
  recordFailure(type, at) {
    if (AGENT_DOWN.includes(type)) {
      this.#downSince = Math.min(this.#downSince, at);
    } else if (type === "not-joined") {
      this.#downSince = Infinity;
      this.#unjoinedSince = Math.min(this.#unjoinedSince, at);
    } else {
      return;
    }
    if (at - this.#failedAt >= AGENT_WINDOW) this.#gapEndedAt = at;
    this.#failedAt = at;
  }

  /**
   * Records that the agent has closed an idle connection, as after a restart between two calls.
   * @param {number} at @returns {void}
   */
  recordDisconnect(at) {
    this.#failedAt = at;
  }

  /** @returns {void} */
  recordResponse() {
    this.#reached = true;
    this.#downSince = Infinity;
  }

  /** @returns {void} */
  recordJoined() {
    this.#unjoinedSince = Infinity;
  }

  /**
   * @param {number} programAge @param {number} uptime @param {Evidence[]} evidence
   * @returns {boolean} whether the agent may not have started yet; one that has run since the boot has stopped
   */
  mayBeBoot(programAge, uptime, evidence) {
    const ranSinceBoot = evidence.some((agent) => agent.sinceAlive < uptime);
    return !this.#reached && !ranSinceBoot && programAge < BOOT_WINDOW;
  }

  /** @returns {boolean} whether this is the first wait for such an agent */
  recordBootWait() {
    const first = !this.#waitedForBoot;
    this.#waitedForBoot = true;
    return first;
  }

  /**
   * @param {string} type @param {number} at @param {Evidence[]} evidence
   * @param {boolean} hasWait the caller has explicitly asked to wait, and so needs no evidence of an agent
   * @returns {boolean} whether such an error is likely to end within moments
   */
  mayBeRestart(type, at, evidence = [], hasWait = false) {
    const socketAges = evidence.filter((agent) => agent.sinceAlive < AGENT_WINDOW).map((agent) => agent.socketAge);
    if (AGENT_DOWN.includes(type)) {
      // If an agent ran moments ago, failures before a gap belong to an earlier outage.
      if (socketAges.length > 0) return at < Math.max(this.#downSince, this.#gapEndedAt) + AGENT_WINDOW;
      const expectsAgent = this.#reached || hasWait;
      return expectsAgent && at < this.#downSince + AGENT_WINDOW;
    }
    if (type === "not-joined") {
      const sawRestart = this.#reached && at < this.#unjoinedSince + AGENT_WINDOW;
      // A leaving agent may have removed its socket since it responded.
      return sawRestart || socketAges.some((age) => age < AGENT_WINDOW || age === Infinity);
    }
    return NO_PEER.includes(type) && Math.min(at - this.#failedAt, ...socketAges) < NO_PEER_WINDOW;
  }
}

exports.AGENT_DOWN = AGENT_DOWN;
exports.Outage = Outage;
exports.RETRY_PAUSE = RETRY_PAUSE;
