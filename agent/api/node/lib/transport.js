// Finds the agent, and sends requests over a pool of connections.

import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { defaultPort, defaultSockets, parseAddress } from "./address.js";
import { errorOf, hasType, Unavailable } from "./errors.js";
import { pace } from "./pace.js";

const MAX_ANSWER = 64 << 20; // bytes, as in the Go client
const MAX_TIMER = 2 ** 31 - 1; // a longer timer would fire at once
const MAX_IDLE = 5000; // the agent closes an idle connection much later
const CANCEL_TIMEOUT = 1000;

/**
 * @typedef {import("./address.js").Endpoint} Endpoint
 * @typedef {{ status: number, headers: http.IncomingHttpHeaders, text: string, endpoint: Endpoint }} Answer
 * @typedef {object} RequestOptions
 * @property {object} [body]
 * @property {number} [timeout]
 * @property {Endpoint} [via]
 * @property {boolean} [background] the request does not keep the process from exiting
 * @property {AbortSignal} [signal] tells the agent to give up; an answer that is under way is still returned
 */

export class Transport {
  /** @type {Endpoint | undefined} */
  #named;
  /** @type {Endpoint | undefined} */
  #found;
  #token;
  #pool;

  /** @param {import("../types.js").AgentOptions} options */
  constructor({ address = process.env.PEER_HTTP_ADDR, token, tls, timeout = 10_000 }) {
    this.timeout = timeout;
    this.#token = token;
    if (address && address !== "none") this.#named = parseAddress(address.trim());
    const secure = this.#named?.url.protocol === "https:";
    if (tls && !secure) throw new TypeError("tls needs an address that begins with https://");
    // A pool of its own, because the global one may lead through a proxy.
    const pool = { keepAlive: true, timeout: MAX_IDLE, maxFreeSockets: 16 };
    this.#pool = secure ? new https.Agent({ ...pool, ...(tls ?? tlsFromEnvironment()) }) : new http.Agent(pool);
  }

  /** @param {string} method @param {string} path @param {RequestOptions} options @returns {Promise<Answer>} */
  async request(method, path, options = {}) {
    if (!options.via) await pace(); // the calls of a held lock have a deadline, and retry by themselves
    const endpoint = options.via ?? this.#named ?? (this.#found ??= await this.#find());
    const token = (this.#token ?? fileNamedBy("PEER_HTTP_TOKEN_FILE"))?.trim(); // the file may be replaced
    try {
      return await this.#send(endpoint, method, path, options, token);
    } catch (error) {
      this.#found = undefined;
      options.signal?.throwIfAborted();
      throw error;
    }
  }

  /** @returns {Promise<Endpoint>} a default socket, or the socket that the default port names, or that port */
  async #find() {
    for (const endpoint of defaultSockets()) {
      if (await this.#answers(endpoint)) return endpoint;
    }
    const path = String((await this.#send(defaultPort, "GET", "/livez", {})).headers["x-peer-socket"]);
    const hasSocket = path.startsWith("/") && (await this.#answers(parseAddress(path)));
    return hasSocket ? parseAddress(path) : defaultPort;
  }

  /** @param {Endpoint} endpoint @returns {Promise<boolean>} */
  async #answers(endpoint) {
    try {
      await this.#send(endpoint, "GET", "/livez", {});
      return true;
    } catch (error) {
      if (hasType(error, "unreachable")) return false;
      throw error;
    }
  }

  /**
   * @param {Endpoint} endpoint @param {string} method @param {string} path @param {RequestOptions} options
   * @param {string} [token] @returns {Promise<Answer>}
   */
  async #send(endpoint, method, path, { body, timeout = this.timeout, background, signal }, token) {
    signal?.throwIfAborted();
    const { url, socketPath } = endpoint;
    const data = JSON.stringify(body);
    const request = (url.protocol === "https:" ? https : http).request(url, {
      method,
      socketPath,
      path: url.pathname.replace(/\/$/, "") + path,
      agent: this.#pool,
      headers: { "content-type": "application/json", ...(token && { authorization: `Bearer ${token}` }) },
    });
    const expire = () => request.destroy(Object.assign(new Error("no answer in time"), { code: "ETIMEDOUT" }));
    let timer = timeout > MAX_TIMER ? undefined : setTimeout(expire, timeout).unref();
    const cancel = () => {
      clearTimeout(timer);
      timer = setTimeout(expire, CANCEL_TIMEOUT).unref();
      if (request.writableFinished) request.socket?.end();
      else request.destroy();
    };
    signal?.addEventListener("abort", cancel);
    if (background) request.on("socket", (socket) => socket.unref());
    try {
      /** @type {http.IncomingMessage} */
      const response = await new Promise((resolve, reject) => {
        request.on("response", resolve).on("error", reject).end(data);
      });
      return { status: response.statusCode ?? 0, headers: response.headers, text: await read(response), endpoint };
    } catch (error) {
      throw unavailable(socketPath ?? url.host, /** @type {NodeJS.ErrnoException} */ (error));
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", cancel);
    }
  }
}

/** @param {Answer} answer @returns {any} the JSON of a success; any other answer throws its error */
export function resultOf({ status, text }) {
  let value;
  try {
    value = status === 204 ? {} : JSON.parse(text);
  } catch {
    const fix = "check that a peer agent listens there, and whether it needs TLS";
    throw new Unavailable(`the answer, with status ${status}, is cut off or no JSON`, "bad-answer", fix);
  }
  if (status >= 300) throw errorOf(value);
  return value;
}

/** @param {string} name @returns {string} name as one segment of a path */
export function segment(name) {
  if (typeof name !== "string" || !name) throw new TypeError("the name must be a string that is not empty");
  return encodeURIComponent(name).replaceAll(".", "%2E");
}

/** @param {http.IncomingMessage} response @returns {Promise<string>} */
async function read(response) {
  const chunks = [];
  let size = 0;
  for await (const chunk of response) {
    size += chunk.length;
    if (size > MAX_ANSWER) throw new Error(`its answer has more than ${MAX_ANSWER} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

/** @param {string} where @param {NodeJS.ErrnoException} error @returns {Unavailable} */
function unavailable(where, { code = "", syscall, message }) {
  const detail = `the agent at ${where}: ${message || code}`;
  if (/CERT|TLS|SSL|EPROTO|SIGNATURE/.test(code)) {
    return new Unavailable(detail, "unreachable", "check that the agent has TLS, and name its CA in PEER_HTTP_CA_FILE");
  }
  if (syscall === "connect" || syscall === "getaddrinfo" || code === "ECONNREFUSED") {
    return new Unavailable(detail, "unreachable", "start `peer agent`, or name its address in PEER_HTTP_ADDR");
  }
  const type = { ECONNRESET: "cut", EPIPE: "cut", ETIMEDOUT: "timeout" }[code] ?? "bad-answer";
  return new Unavailable(detail, type, "see `peer status`");
}

/** @returns {https.AgentOptions} */
function tlsFromEnvironment() {
  const [ca, cert, key] = ["CA", "CERT", "KEY"].map((kind) => fileNamedBy(`PEER_HTTP_${kind}_FILE`));
  return { ca, cert, key };
}

/** @param {string} variable @returns {string | undefined} */
function fileNamedBy(variable) {
  const path = process.env[variable];
  return path ? readFileSync(path, "utf8") : undefined;
}
