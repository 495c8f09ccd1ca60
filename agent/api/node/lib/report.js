// The rules of report: which instance a Peer stands for, and how its outcome reaches the agent.
"use strict";

/** @import * as api from "../types.js" */
const { only } = require("./options.js");
const { now } = require("./waiting.js");

const REPORT_TIMEOUT = 250; // a report is only advice, so a frozen agent must not hold up the caller
const MAX_IN_FLIGHT = 32; // each needs a connection, and further reports are dropped
const ORIGIN = Symbol.for("@peerhq/client.origin"); // the same in every copy of this package

/**
 * Ties a result of next or pick to its instance, without changing how it compares or serializes.
 * @param {api.Peer} peer @param {{ name: string, service?: string, id?: string }} origin @returns {api.Peer}
 */
function reportable(peer, origin) {
  return Object.defineProperty(peer, ORIGIN, { value: origin });
}

class Reporter {
  #transport;
  #inFlight = 0;

  /** @param {import("./transport.js").Transport} transport */
  constructor(transport) {
    this.#transport = transport;
  }

  /**
   * It is not async, so that invalid arguments throw at once instead of rejecting a promise that nobody awaits.
   * @type {api.Agent["report"]}
   */
  report(peer, outcome) {
    if (typeof outcome?.ok !== "boolean") throw new TypeError("pass the outcome as { ok: true } or { ok: false }");
    const { ok, latency = 0 } = only(outcome, "ok", "latency");
    if (!Number.isFinite(latency) || latency < 0) throw new RangeError("latency must be milliseconds, 0 or more; measure it with performance.now()");
    const origin = Object(peer)[ORIGIN];
    if (!origin || this.#inFlight >= MAX_IN_FLIGHT) return Promise.resolve();
    return this.#send({ ...origin, ok, latency_ms: latency });
  }

  /** @param {object} body @returns {Promise<void>} never rejects */
  async #send(body) {
    this.#inFlight++;
    try {
      await this.#transport.request({ method: "POST", path: "/v1/next/report", body }, { deadline: now() + REPORT_TIMEOUT });
    } catch {
      // If the agent has a problem, the next pick reports it.
    } finally {
      this.#inFlight--;
    }
  }
}

exports.reportable = reportable;
exports.Reporter = Reporter;
