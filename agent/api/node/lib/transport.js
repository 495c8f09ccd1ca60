// Sends requests to the agent, over a pool of connections.
"use strict";

/** @import { Endpoint } from "./address.js" */
/** @import { Connection, Response } from "./connection.js" */
/** @import { Request } from "./http.js" */
const { nameOf } = require("./address.js");
const { Backpressure, WINDOW } = require("./backpressure.js");
const { currentToken } = require("./credentials.js");
const { Dialer } = require("./dial.js");
const { errorOf, hasType, PeerError, typeOf } = require("./errors.js");
const { encode, resultOf } = require("./http.js");
const { AGENT_DOWN, Outage, RETRY_PAUSE } = require("./outage.js");
const { now, sleep } = require("./waiting.js");

/** @typedef {import("./waiting.js").WaitOptions & { deadline?: number, via?: Endpoint, lateSuccess?: boolean }} RequestOptions */

class Transport {
  outage = new Outage();
  // Each kind has its own queue, so that no pick or release waits behind requests for locks.
  queues = { calls: new Backpressure(), locks: new Backpressure(), releases: new Backpressure() };
  #dialer;
  #token;
  /** @type {Connection[]} */
  #idle = [];

  /** @param {import("../types.js").AgentOptions} options */
  constructor({ address, token, tls, timeout = 10_000 }) {
    this.timeout = Number(timeout);
    this.#token = token;
    this.#dialer = new Dialer({ address, tls });
  }

  /** @returns {void} */
  closeIdle() {
    for (const connection of this.#idle.splice(0)) connection.close();
  }

  /**
   * Calls attempt with a deadline, and repeats it while the agent seems to be restarting.
   * @template T
   * @param {(deadline: number) => Promise<T>} attempt @param {{ signal?: AbortSignal, idempotent?: boolean }} options
   * @returns {Promise<T>}
   */
  async rideOut(attempt, { signal, idempotent = true }) {
    const deadline = now() + this.timeout;
    for (;;) {
      try {
        return await attempt(deadline);
      } catch (error) {
        signal?.throwIfAborted();
        const safe = idempotent || !hasType(error, "cut");
        const hasTime = now() + 2 * RETRY_PAUSE < deadline;
        if (!(safe && hasTime && this.outage.mayBeRestart(typeOf(error), now()))) throw error;
      }
      await sleep(RETRY_PAUSE, { signal });
    }
  }

  /**
   * Sends a request once, and returns a successful response.
   * @param {Request} request @param {RequestOptions} options @returns {Promise<Response>}
   */
  async request(request, options) {
    const { connection, response } = await this.open(request, options);
    this.#recycle(connection, response);
    return response;
  }

  /**
   * Is like request, but leaves the connection to the caller.
   * @param {Request} request @param {RequestOptions} options
   * @returns {Promise<{ connection: Connection, response: Response }>}
   */
  async open(request, options) {
    const { deadline = now() + this.timeout, via, signal } = options;
    signal?.throwIfAborted();
    const token = currentToken(this.#token);
    let connection;
    let response;
    try {
      connection = this.#reuse(via) ?? (await this.#connect(deadline, options));
      response = await connection.exchange(encode(request, connection.endpoint, token), deadline, options);
    } catch (error) {
      connection?.close();
      signal?.throwIfAborted();
      this.outage.recordFailure(typeOf(error), now());
      throw error;
    }
    const problem = problemIn(response);
    if (hasType(problem, ...AGENT_DOWN, "not-joined")) this.outage.recordFailure(typeOf(problem), now());
    else this.outage.recordResponse();
    if (!problem || problem.type === request.acceptedError) return { connection, response };
    this.#recycle(connection, response);
    const fileIsEmpty = token === "" && this.#token === undefined;
    if (problem.type !== "unauthorized" || !fileIsEmpty) throw problem;
    throw new PeerError(`the token file ${process.env.PEER_HTTP_TOKEN_FILE} is empty`, problem.type, "put the agent's token in it");
  }

  /** @param {Endpoint} [via] @returns {Connection | undefined} */
  #reuse(via) {
    for (;;) {
      const connection = this.#idle.pop();
      if (!connection) return undefined;
      const fits = !via || nameOf(via) === nameOf(connection.endpoint);
      if (fits && !connection.isStale) {
        if (connection.isOpen) return connection;
        this.outage.recordDisconnect(now());
      }
      connection.close();
    }
  }

  /** @param {number} deadline @param {RequestOptions} options @returns {Promise<Connection>} */
  #connect(deadline, { via, signal, background }) {
    const mayBeRestarting = this.outage.mayBeRestart("unreachable", now());
    return this.#dialer.connect(via, mayBeRestarting, { deadline: Math.min(deadline, now() + this.timeout), signal, background });
  }

  /** @param {Connection} connection @param {Response} response @returns {void} */
  #recycle(connection, response) {
    if (!response.keepAlive || !connection.isOpen) return connection.close();
    connection.markIdle();
    this.#idle.push(connection);
    if (this.#idle.length > WINDOW) this.#idle.shift()?.close();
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

module.exports = { Transport };
