// Sends requests to the agent, rides out its restarts, and turns its refusals into errors.
"use strict";

/** @import { Endpoint } from "./address.js" */
/** @import { Request, Response } from "./http.js" */
const { Backpressure } = require("./backpressure.js");
const { os } = require("./builtins.js");
const { currentToken } = require("./credentials.js");
const { errorOf, hasType, PeerError, typeOf } = require("./errors.js");
const { readEvidence } = require("./evidence.js");
const { requestOptions } = require("./exchange.js");
const { resultOf } = require("./http.js");
const { Link } = require("./link.js");
const { AGENT_DOWN, Outage, RETRY_PAUSE } = require("./outage.js");
const { now, sleep } = require("./waiting.js");

/** @typedef {import("./waiting.js").WaitOptions & { deadline?: number, via?: Endpoint, soft?: boolean, lateSuccess?: boolean }} RequestOptions */

class Transport {
  outage = new Outage();
  // Each kind has its own queue, so that no pick or release waits behind requests for locks.
  // A release that had to open a connection would wait for all the synchronous work in between.
  queues = { calls: new Backpressure(), locks: new Backpressure({ lowPriority: true }), releases: new Backpressure() };
  #link;
  #token;

  /** @param {import("../types.js").AgentOptions} options */
  constructor({ address, token, tls, timeout = 10_000 }) {
    this.timeout = Number(timeout);
    this.#token = token;
    this.#link = new Link({ address, tls }, this.outage);
  }

  /** @returns {void} */
  closeIdle() {
    this.#link.closeIdle();
  }

  /**
   * Returns a request in a form that another thread can send.
   * @param {Request} request @param {Endpoint} via @returns {Pick<import("./standby.js").Task, "request" | "body">}
   */
  prepare(request, via) {
    const { ca, cert, key } = this.#link.tls ?? {};
    const options = requestOptions(via, request, currentToken(this.#token));
    return { request: { ...options, ca, cert, key }, body: JSON.stringify(request.body) };
  }

  /** @returns {boolean} the result of Outage.mayBeBoot for the current time and evidence */
  mayBeBoot() {
    const programAge = now(); // that clock starts with the program
    return this.outage.mayBeBoot(programAge, os.uptime() * 1000, this.#link.socketPaths().map(readEvidence));
  }

  /**
   * Applies Outage.mayBeRestart to the current time and evidence.
   * @param {unknown} error @param {boolean} [hasWait] @returns {boolean}
   */
  mayBeRestart(error, hasWait) {
    return this.outage.mayBeRestart(typeOf(error), now(), this.#link.socketPaths().map(readEvidence), hasWait);
  }

  /**
   * Repeats attempt until it succeeds, or fails with an error that is not retryable.
   * @template T
   * @param {() => Promise<T>} attempt @param {(error: unknown) => boolean} retryable @param {AbortSignal} [signal]
   * @returns {Promise<T>}
   */
  async retry(attempt, retryable, signal) {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        signal?.throwIfAborted();
        if (!retryable(error)) throw error;
      }
      await sleep(RETRY_PAUSE, { signal });
    }
  }

  /**
   * Calls attempt with a deadline, and repeats it while the agent seems to be restarting.
   * @template T
   * @param {(deadline: number) => Promise<T>} attempt @param {{ signal?: AbortSignal, idempotent?: boolean }} options
   * @returns {Promise<T>}
   */
  rideOut(attempt, { signal, idempotent = true }) {
    const deadline = now() + this.timeout;
    /** @param {unknown} error */
    const retryable = (error) => {
      const safe = idempotent || !hasType(error, "cut");
      const hasTime = now() + 2 * RETRY_PAUSE < deadline;
      return safe && hasTime && this.mayBeRestart(error);
    };
    return this.retry(() => attempt(deadline), retryable, signal);
  }

  /**
   * Sends a request once, and returns a successful response.
   * @param {Request} request @param {RequestOptions} options @returns {Promise<Response>}
   */
  async request(request, { deadline = now() + this.timeout, via, signal, background, soft, lateSuccess }) {
    signal?.throwIfAborted();
    const body = request.body && Buffer.from(JSON.stringify(request.body));
    const token = currentToken(this.#token);
    const connectDeadline = Math.min(deadline, now() + this.timeout);
    let response;
    try {
      response = await this.#link.send(via, request, { deadline, connectDeadline, body, token, signal, background, soft, lateSuccess });
    } catch (error) {
      signal?.throwIfAborted();
      this.outage.recordFailure(typeOf(error), now());
      throw error;
    }
    const problem = problemIn(response);
    if (hasType(problem, ...AGENT_DOWN, "not-joined")) this.outage.recordFailure(typeOf(problem), now());
    else this.outage.recordResponse();
    if (!problem || problem.type === request.acceptedError) return response;
    response.stream?.close();
    const fileIsEmpty = token === "" && this.#token === undefined;
    if (problem.type !== "unauthorized" || !fileIsEmpty) throw problem;
    throw new PeerError(`the token file ${process.env.PEER_HTTP_TOKEN_FILE} is empty`, problem.type, "put the agent's token in it");
  }
}

/** @param {Response} response @returns {PeerError | undefined} */
function problemIn(response) {
  try {
    return response.status < 300 ? undefined : errorOf(resultOf(response));
  } catch (error) {
    return /** @type {PeerError} */ (error); // the body is not a problem document
  }
}

exports.Transport = Transport;
