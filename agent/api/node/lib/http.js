// Encodes requests and parses responses, without I/O. With node:http, a lock takes twice as long.
"use strict";

/** @import { Endpoint } from "./address.js" */
const { Unavailable } = require("./errors.js");

const MAX_RESPONSE = 64 << 20; // bytes, as in the Go client
const MAX_HEAD = 64 << 10;

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {object} [body]
 * @property {string} [acceptedError] the type of a problem that counts as a success
 *
 * @typedef {object} Message
 * @property {number} status
 * @property {string} head
 * @property {string} text the body; of a stream, only the first line
 * @property {boolean} keepAlive
 */

/** @param {Request} request @param {Endpoint} to @param {string} [token] @returns {string} */
function encode({ method, path, body }, { url }, token) {
  const text = JSON.stringify(body) ?? "";
  const authorization = token ? `Authorization: Bearer ${token}\r\n` : "";
  return (
    `${method} ${url.pathname.replace(/\/$/, "")}${path} HTTP/1.1\r\nHost: ${url.host}\r\n${authorization}` +
    `Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(text)}\r\n\r\n${text}`
  );
}

/** Parses one response. Its strings have one character per byte, until the body is complete. */
class Parser {
  #received = 0;
  #unparsed = "";
  #head = "";
  #body = "";

  /**
   * @param {string} data in latin1; empty at the end of the connection
   * @returns {Message | undefined} the response, once it is complete
   */
  feed(data) {
    this.#received += data.length;
    if (this.#received > MAX_RESPONSE) throw new Error(`its response has more than ${MAX_RESPONSE} bytes`);
    this.#unparsed += data;
    this.#head ||= this.#takeHead();
    const head = this.#head;
    if (!head) return undefined;
    const status = parseInt(head.slice("HTTP/1.1 ".length));
    const complete = status === 204 || this.#takeBody(data === "");
    const isStream = /^content-type: *application\/x-ndjson/im.test(head);
    const newline = isStream ? this.#body.indexOf("\n") : -1;
    if (!complete && newline < 0) return undefined;
    const text = decodeUTF8(newline < 0 ? this.#body : this.#body.slice(0, newline));
    const persistent = head.startsWith("HTTP/1.1") && !/^connection: *close/im.test(head);
    return { status, head, text, keepAlive: persistent && complete && !this.#unparsed };
  }

  /** @returns {string} the head, or "" if it is incomplete */
  #takeHead() {
    const end = this.#unparsed.indexOf("\r\n\r\n");
    if (end < 0 && this.#received <= MAX_HEAD) return "";
    if (end < 0 || !/^HTTP\/1\.[01] [2-5]\d\d /.test(this.#unparsed)) throw new Error("its response is not HTTP");
    return this.#take(end + "\r\n\r\n".length);
  }

  /** @param {boolean} ended @returns {boolean} whether the body is complete */
  #takeBody(ended) {
    if (/^transfer-encoding: *chunked/im.test(this.#head)) return this.#takeChunks();
    const length = Number(header(this.#head, "content-length") || Infinity);
    if (!(length >= 0)) throw new Error("its response has an invalid length");
    this.#body += this.#take(length - this.#body.length);
    return length === Infinity ? ended : this.#body.length === length;
  }

  /** @returns {boolean} whether the last chunk has arrived */
  #takeChunks() {
    while (this.#unparsed.includes("\r\n")) {
      const size = parseInt(this.#unparsed, 16);
      if (!(size >= 0)) throw new Error("its response has an invalid chunk");
      const start = this.#unparsed.indexOf("\r\n") + "\r\n".length;
      const end = start + size + "\r\n".length;
      if (this.#unparsed.length < end) break;
      this.#body += this.#take(end).slice(start, start + size);
      if (size === 0) return true;
    }
    return false;
  }

  /** @param {number} length @returns {string} */
  #take(length) {
    const taken = this.#unparsed.slice(0, length);
    this.#unparsed = this.#unparsed.slice(length);
    return taken;
  }
}

/** @param {string} bytes @returns {string} */
function decodeUTF8(bytes) {
  return /[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, "latin1").toString() : bytes;
}

/** @param {string} head @param {string} name in lowercase @returns {string} the header's value, or "" */
function header(head, name) {
  const label = `\r\n${name}:`;
  const start = head.toLowerCase().indexOf(label);
  return start < 0 ? "" : head.slice(start + label.length, head.indexOf("\r\n", start + 1)).trim();
}

/** @param {Message} response @returns {any} the JSON object in the body */
function resultOf(response) {
  let value;
  try {
    value = response.status === 204 ? {} : JSON.parse(response.text);
  } catch (cause) {
    throw malformed(response, "is truncated or is not JSON", { cause });
  }
  if (!value || typeof value !== "object") throw malformed(response, "is not a JSON object");
  return value;
}

/** @param {Message} response @param {string} how @param {ErrorOptions} [options] @returns {Unavailable} */
function malformed({ status }, how, options) {
  const fix = "check that a peer agent listens there, and whether it needs TLS";
  return new Unavailable(`the response, with status ${status}, ${how}`, "bad-answer", fix, options);
}

/** @param {string} name @returns {string} name as one segment of a path */
function segment(name) {
  if (typeof name !== "string" || !name) throw new TypeError("the name must be a string that is not empty");
  return encodeURIComponent(name).replaceAll(".", "%2E");
}

module.exports = { encode, header, malformed, Parser, resultOf, segment };
