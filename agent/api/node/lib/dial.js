// Finds the agent, and connects to it.
"use strict";

/** @import { Endpoint } from "./address.js" */
const { defaultPort, defaultSockets, parseAddress } = require("./address.js");
const { net, tls } = require("./builtins.js");
const { Connection } = require("./connection.js");
const { tlsFromEnvironment } = require("./credentials.js");
const { hasType, socketError, unavailable } = require("./errors.js");
const { encode, header } = require("./http.js");
const { now, sleep } = require("./waiting.js");

const BACKLOG_PAUSE = 50;

/** @typedef {import("./waiting.js").WaitOptions & { deadline: number }} DialOptions */

class Dialer {
  /** @type {Endpoint | undefined} */
  #named;
  /** @type {Endpoint | undefined} the socket at which the agent was last found */
  #found;
  #tls;
  /** @type {import("node:tls").SecureContext | undefined} */
  #secureContext;

  /** @param {import("../types.js").AgentOptions} options */
  constructor({ address = process.env.PEER_HTTP_ADDR, tls }) {
    if (address && address !== "none") this.#named = parseAddress(address.trim());
    const secure = this.#named?.url.protocol === "https:";
    if (tls && !secure) throw new TypeError("tls needs an address that begins with https://");
    if (secure) this.#tls = tls ?? tlsFromEnvironment();
  }

  /**
   * Connects to via, or else to wherever the agent is.
   * @param {Endpoint | undefined} via @param {boolean} mayBeRestarting @param {DialOptions} options
   * @returns {Promise<Connection>}
   */
  async connect(via, mayBeRestarting, options) {
    const endpoint = via ?? this.#named;
    if (endpoint) return this.#dial(endpoint, options);
    const connection = (await this.#dialFirst(this.#found ? [this.#found] : [], options)) ?? (await this.#search(options));
    if (connection.endpoint.socketPath) {
      this.#found = connection.endpoint;
    } else if (this.#found && mayBeRestarting) {
      connection.close(); // at its port, the agent would take this process for another user
      throw unavailable(this.#found, socketError("ECONNREFUSED", "its socket is closed"));
    } else {
      this.#found = undefined;
    }
    return connection;
  }

  /**
   * Tries the default sockets, then the socket that the default port names, and then that port.
   * @param {DialOptions} options @returns {Promise<Connection>}
   */
  async #search(options) {
    const connection = await this.#dialFirst(defaultSockets(), options);
    if (connection) return connection;
    const probe = await this.#dial(defaultPort, options);
    const { head } = await probe.exchange(encode({ method: "GET", path: "/livez" }, defaultPort), options.deadline, options);
    probe.close();
    const path = header(head, "x-peer-socket");
    const named = path.startsWith("/") ? [parseAddress(path)] : [];
    return (await this.#dialFirst(named, options)) ?? this.#dial(defaultPort, options);
  }

  /** @param {Endpoint[]} endpoints @param {DialOptions} options @returns {Promise<Connection | undefined>} */
  async #dialFirst(endpoints, options) {
    for (const endpoint of endpoints) {
      try {
        return await this.#dial(endpoint, options);
      } catch (error) {
        if (!hasType(error, "unreachable")) throw error;
      }
    }
    return undefined;
  }

  /** @param {Endpoint} endpoint @param {DialOptions} options @returns {Promise<Connection>} */
  async #dial(endpoint, options) {
    for (;;) {
      options.signal?.throwIfAborted();
      try {
        const connection = new Connection(endpoint, (onread) => this.#openSocket(endpoint, onread));
        await connection.connected(options);
        return connection;
      } catch (error) {
        const backlogFull = /** @type {NodeJS.ErrnoException} */ (error).code === "EAGAIN";
        if (!backlogFull || now() >= options.deadline) throw unavailable(endpoint, error);
      }
      await sleep(BACKLOG_PAUSE, options);
    }
  }

  /** @param {Endpoint} endpoint @param {import("node:net").OnReadOpts} onread @returns {import("node:net").Socket} */
  #openSocket({ url, socketPath }, onread) {
    if (socketPath) return net.connect({ path: socketPath, onread });
    const host = url.hostname.replace(/^\[|\]$/g, "");
    const port = Number(url.port || (this.#tls ? 443 : 80));
    const servername = net.isIP(host) ? undefined : host;
    const target = { host, port, onread };
    const socket = this.#tls ? this.#openTLS({ ...target, servername }) : net.connect(target);
    return socket.setNoDelay().setKeepAlive(true, 1000);
  }

  /** @param {import("node:tls").ConnectionOptions} target @returns {import("node:net").Socket} */
  #openTLS(target) {
    this.#secureContext ??= tls.createSecureContext(this.#tls);
    return tls.connect({ ...target, secureContext: this.#secureContext, ...this.#tls });
  }
}

module.exports = { Dialer };
