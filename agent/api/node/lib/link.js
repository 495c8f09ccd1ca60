// Finds the agent, and delivers requests to it.
"use strict";

/** @import { Endpoint } from "./address.js" */
/** @import { ExchangeOptions } from "./exchange.js" */
/** @import { Request, Response } from "./http.js" */
const { defaultPort, defaultSockets, hadSystemAgent, parseAddress } = require("./address.js");
const { http, https } = require("./builtins.js");
const { tlsFromEnvironment } = require("./credentials.js");
const { deniedSocket, hasType, isDenial, isNoListener, unavailable } = require("./errors.js");
const { exchange } = require("./exchange.js");
const { now, sleep } = require("./waiting.js");

const MAX_IDLE = 5000; // the agent closes an idle connection much later
const MAX_IDLE_CONNECTIONS = 1024; // a burst of grants needs its connections again for the first renewals
const BACKLOG_PAUSE = 50;
const PROBE = { method: "GET", path: "/livez" };

class Link {
  /** @type {Endpoint | undefined} */
  #named;
  /** @type {Endpoint | undefined} where the agent was last found */
  #found;
  #outage;
  #pool; // not the global one, which may lead through a proxy
  /** @type {{ socket: import("node:net").Socket, since: number } | undefined} */
  #newestIdle;

  /** @param {import("../types.js").AgentOptions} options @param {import("./outage.js").Outage} outage */
  constructor({ address = process.env.PEER_HTTP_ADDR, tls }, outage) {
    if (address && address !== "none") this.#named = parseAddress(address.trim());
    const secure = this.#named?.url.protocol === "https:";
    if (tls && !secure) throw new TypeError("tls needs an address that begins with https://");
    const options = { keepAlive: true, timeout: MAX_IDLE, maxFreeSockets: MAX_IDLE_CONNECTIONS };
    this.#outage = outage;
    this.tls = secure ? (tls ?? tlsFromEnvironment()) : undefined;
    this.#pool = secure ? new https.Agent({ ...options, ...this.tls }) : new http.Agent(options);
    this.#pool.on("free", (socket) => {
      if (socket.writable) this.#newestIdle = { socket, since: now() };
    });
  }

  /** @returns {void} */
  closeIdle() {
    for (const socket of Object.values(this.#pool.freeSockets).flat()) socket?.destroy();
  }

  /** @returns {string[]} the unix sockets at which the agent may be listening */
  socketPaths() {
    const known = this.#named ?? this.#found;
    const endpoints = known && known !== defaultPort ? [known] : defaultSockets();
    return endpoints.flatMap(({ socketPath }) => socketPath ?? []);
  }

  /**
   * Sends a request to via, or else to wherever the agent is.
   * @param {Endpoint | undefined} via @param {Request} request @param {ExchangeOptions} options
   * @returns {Promise<Response>}
   */
  async send(via, request, options) {
    this.#checkIdle();
    const fixed = via ?? this.#named;
    if (fixed) return this.#sendTo(fixed, request, options);
    const response = this.#found && (await this.#sendIfReachable(this.#found, request, options));
    if (response) return response;
    const endpoint = await this.#search(options);
    this.#found = endpoint;
    return this.#sendTo(endpoint, request, options);
  }

  /** @returns {void} detects a restart of the agent between two requests */
  #checkIdle() {
    if (!this.#newestIdle) return;
    const { socket, since } = this.#newestIdle;
    this.#newestIdle = undefined;
    const stale = now() - since >= MAX_IDLE;
    if (!stale && !socket.readableEnded) return;
    if (stale) this.closeIdle(); // the pool's timers do not fire while the event loop is blocked
    else this.#outage.recordDisconnect(now());
    if (this.#found === defaultPort) this.#found = undefined; // the agent may have a socket by now
  }

  /**
   * Tries the default sockets, then the socket that the default port names, and then that port.
   * @param {ExchangeOptions} options @returns {Promise<Endpoint>}
   */
  async #search({ connectDeadline, signal, background }) {
    const options = { deadline: connectDeadline, connectDeadline, signal, background };
    /** @type {Endpoint | undefined} */
    let denied;
    /** @type {unknown} */
    let stopped;
    for (const endpoint of defaultSockets()) {
      try {
        await this.#sendTo(endpoint, PROBE, options);
        return endpoint;
      } catch (error) {
        if (!hasType(error, "unreachable")) throw error;
        if (isDenial(/** @type {Error} */ (error).cause)) denied ??= endpoint;
        if (isNoListener(error) && hadSystemAgent(endpoint)) stopped ??= error;
      }
    }
    if (this.#found?.socketPath) return this.#found; // any program may have the port, and would receive our leases
    if (stopped) throw stopped; // any user may have taken its port
    const { headers } = await this.#sendTo(defaultPort, PROBE, options).catch((error) => {
      throw denied && hasType(error, "unreachable") ? deniedSocket(denied, error.cause) : error;
    });
    const path = String(headers["x-peer-socket"]);
    const hasSocket = path.startsWith("/") && (await this.#sendIfReachable(parseAddress(path), PROBE, options));
    return hasSocket ? parseAddress(path) : defaultPort;
  }

  /** @param {Endpoint} endpoint @param {Request} request @param {ExchangeOptions} options @returns {Promise<Response | undefined>} */
  async #sendIfReachable(endpoint, request, options) {
    try {
      return await this.#sendTo(endpoint, request, options);
    } catch (error) {
      if (hasType(error, "unreachable")) return undefined;
      throw error;
    }
  }

  /** @param {Endpoint} endpoint @param {Request} request @param {ExchangeOptions} options @returns {Promise<Response>} */
  async #sendTo(endpoint, request, options) {
    for (;;) {
      options.signal?.throwIfAborted();
      try {
        return await exchange(this.#pool, endpoint, request, options);
      } catch (error) {
        if (endpoint === defaultPort && this.#found === defaultPort) this.#found = undefined;
        const backlogFull = /** @type {NodeJS.ErrnoException} */ (error).code === "EAGAIN";
        if (!backlogFull || now() >= options.connectDeadline) throw unavailable(endpoint, error);
      }
      await sleep(BACKLOG_PAUSE, options);
    }
  }
}

exports.Link = Link;
