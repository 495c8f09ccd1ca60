// Tells a restart of the agent, which calls wait for, from an outage, in which they fail at once.
"use strict";

const RESTART = 5000; // an agent takes up to 2 s to stop, systemd waits 1 s, and the rest is for starting and joining
const SETTLE = 1500; // after a restart, instances are announced and checked again within a second
const RETRY_PAUSE = 100;

/** The types of the errors that a restart causes. Only after "cut" may the request have had an effect. */
const AGENT_DOWN = ["unreachable", "cut", "stopping"];

/** What all calls of one Agent have seen. It takes the time as an argument, and does no I/O. */
class Outage {
  #reached = false;
  #downSince = Infinity;
  #unjoinedSince = Infinity; // such an agent grants locks, but cannot select instances
  #failedAt = -Infinity;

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

  /** @param {string} type @param {number} at @returns {boolean} whether such an error is likely to end within moments */
  mayBeRestart(type, at) {
    if (!this.#reached) return false;
    if (AGENT_DOWN.includes(type)) return at < this.#downSince + RESTART;
    if (type === "not-joined") return at < this.#unjoinedSince + RESTART;
    return ["no-peers", "no-match", "no-owner"].includes(type) && at < this.#failedAt + SETTLE;
  }
}

module.exports = { AGENT_DOWN, Outage, RETRY_PAUSE };
