// One connection to the agent, which carries one request at a time.
"use strict";

/** @import { OnReadOpts, Socket } from "node:net" */
/** @import { Endpoint } from "./address.js" */
/** @import { Message } from "./http.js" */
/** @import { WaitOptions } from "./waiting.js" */
const { socketError, unavailable } = require("./errors.js");
const { Parser } = require("./http.js");
const { now, onAbort, setDeadline } = require("./waiting.js");

const MAX_IDLE = 5000; // the agent closes an idle connection much later
const CANCEL_TIMEOUT = 1000;

const readBuffer = Buffer.alloc(64 << 10); // for all sockets, because each read is copied at once

/** @typedef {Message & { endpoint: Endpoint, sent: number }} Response */

class Connection {
  #socket;
  #idleSince = Infinity;
  /** @type {{ parser: Parser, resolve: (message: Message) => void, reject: (error: unknown) => void } | undefined} */
  #pending;

  /** @param {Endpoint} endpoint @param {(onread: OnReadOpts) => Socket} openSocket */
  constructor(endpoint, openSocket) {
    const socket = openSocket({
      buffer: readBuffer,
      callback: (size) => {
        this.#receive(readBuffer.toString("latin1", 0, size));
        return true;
      },
    });
    this.endpoint = endpoint;
    this.#socket = socket;
    /** @type {Promise<unknown>} */
    this.closed = new Promise((resolve) => socket.once("close", resolve));
    socket.on("error", (error) => this.#fail(error));
    socket.on("end", () => {
      this.#receive("");
      this.#fail(socketError("ECONNRESET", "it closed the connection"));
    });
    socket.setTimeout(MAX_IDLE).on("timeout", () => this.#closeIfIdle());
  }

  /** @returns {boolean} */
  get isOpen() {
    return this.#socket.writable;
  }

  /** @returns {boolean} */
  get isStale() {
    return now() - this.#idleSince >= MAX_IDLE;
  }

  /** @param {WaitOptions & { deadline: number }} options @returns {Promise<void>} rejects with the socket's error */
  async connected({ deadline, signal, background }) {
    const socket = this.#socket;
    if (background) socket.unref();
    const event = this.endpoint.url.protocol === "https:" ? "secureConnect" : "connect";
    const giveUp = () => socket.destroy(socketError("ETIMEDOUT", "no connection in time"));
    const timer = setDeadline(deadline, giveUp);
    const unlisten = onAbort(signal, giveUp);
    try {
      await new Promise((resolve, reject) => socket.once(event, resolve).once("error", reject));
    } finally {
      clearTimeout(timer);
      unlisten();
    }
  }

  /** @returns {void} */
  markIdle() {
    this.#idleSince = now();
  }

  /** @returns {void} */
  close() {
    this.#socket.destroy();
  }

  /**
   * Sends a request, and returns its response. With lateSuccess, an abort or a timeout first tells
   * the agent to give up, and a success that was already on its way is still returned.
   * @param {string} request @param {number} deadline @param {WaitOptions & { lateSuccess?: boolean }} options
   * @returns {Promise<Response>}
   */
  async exchange(request, deadline, { signal, background, lateSuccess }) {
    const sent = now();
    this.#idleSince = Infinity;
    if (!background) this.#socket.ref();
    this.#socket.write(request);
    /** @type {Promise<Message>} */
    const received = new Promise((resolve, reject) => {
      this.#pending = { parser: new Parser(), resolve, reject };
    });
    /** @type {Error | undefined} */
    let interruption;
    const interrupt = () => {
      const lingers = lateSuccess && !interruption;
      interruption = socketError("ETIMEDOUT", "no response in time");
      if (!lingers) return this.#fail(interruption);
      this.#socket.end();
      clearTimeout(timer);
      timer = setDeadline(now() + CANCEL_TIMEOUT, interrupt);
    };
    let timer = setDeadline(deadline, interrupt);
    const unlisten = onAbort(signal, interrupt);
    try {
      const { status, head, text, keepAlive } = await received;
      const succeeded = status === 200 && text !== "";
      if (interruption && !succeeded) throw interruption;
      return { status, head, text, keepAlive, sent, endpoint: this.endpoint };
    } catch (error) {
      this.close();
      throw unavailable(this.endpoint, interruption ?? error);
    } finally {
      clearTimeout(timer);
      unlisten();
      this.#socket.unref();
    }
  }

  /** @param {string} data @returns {void} */
  #receive(data) {
    if (!this.#pending) return this.#closeIfIdle(); // otherwise it is the rest of a stream
    try {
      const message = this.#pending.parser.feed(data);
      if (!message) return;
      this.#pending.resolve(message);
      this.#pending = undefined;
    } catch (error) {
      this.#fail(error);
    }
  }

  /** @returns {void} */
  #closeIfIdle() {
    if (this.#idleSince !== Infinity) this.close();
  }

  /** @param {unknown} error @returns {void} */
  #fail(error) {
    this.#pending?.reject(error);
    this.#pending = undefined;
    this.close();
  }
}

module.exports = { Connection };
