// The calls of the package. types.d.ts describes them.

/** @import * as api from "../types.js" */
/** @import { Answer } from "./transport.js" */
import { hasType } from "./errors.js";
import { withLock } from "./lock.js";
import { resultOf, segment, Transport } from "./transport.js";
import { watch } from "./watch.js";

/** @implements {api.Agent} */
export class Agent {
  #transport;

  /** @param {api.AgentOptions} options */
  constructor(options = {}) {
    this.#transport = new Transport(only(options, "address", "token", "tls", "timeout"));
  }

  /** @type {api.Agent["status"]} */
  async status() {
    return resultOf(await this.#transport.request("GET", "/v1/status"));
  }

  /** @type {api.Agent["members"]} */
  async members() {
    return membersOf(await this.#transport.request("GET", "/v1/members"));
  }

  /** @type {api.Agent["watchMembers"]} */
  watchMembers(options = {}) {
    return watch(this.#transport, "/v1/members?", membersOf, only(options, "signal").signal);
  }

  /** @type {api.Agent["next"]} */
  async next(service, options = {}) {
    const { tags = [], policy, key } = only(options, "tags", "policy", "key");
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries({ service, policy, key })) {
      if (value !== undefined) query.append(name, value);
    }
    for (const tag of [tags].flat()) query.append("service_tag", tag);
    const [peer] = resultOf(await this.#transport.request("GET", `/v1/next?${query}`)).peers;
    return peerAt(peer.name, peer.addr, peer.port);
  }

  /** @type {api.Agent["register"]} */
  async register(name, port, options = {}) {
    const { host, ...rest } = only(options, "id", "host", "tags", "meta", "check");
    const body = { ...rest, port, addr: host };
    resultOf(await this.#transport.request("PUT", `/v1/services/${segment(name)}`, { body }));
  }

  /** @type {api.Agent["deregister"]} */
  async deregister(name) {
    resultOf(await this.#transport.request("DELETE", `/v1/services/${segment(name)}`));
  }

  /** @type {api.Agent["instances"]} */
  async instances(name) {
    return instancesOf(await this.#transport.request("GET", `/v1/services/${segment(name)}?eligible=true`));
  }

  /** @type {api.Agent["watchInstances"]} */
  watchInstances(name, options = {}) {
    const { signal } = only(options, "signal");
    return watch(this.#transport, `/v1/services/${segment(name)}?eligible=true&`, instancesOf, signal);
  }

  /**
   * @template T
   * @param {string} name @param {api.LockOptions | api.Work<T>} options @param {api.Work<T>} [work]
   * @returns {Promise<T>}
   */
  async lock(name, options = {}, work) {
    if (typeof options === "function") return this.lock(name, {}, options);
    if (typeof work !== "function") throw new TypeError("pass the work: agent.lock(name, options, async (lock) => …)");
    return withLock(this.#transport, name, only(options, "wait", "ttl", "slots", "shared", "signal"), work);
  }
}

/**
 * Returns options, unless it has a key that would be ignored.
 * @template {object} T
 * @param {T} options @param {...string} keys @returns {T}
 */
function only(options, ...keys) {
  if (typeof options !== "object") throw new TypeError(`pass the options as an object: { ${keys.join(", ")} }`);
  const unknown = Object.keys(options).find((key) => !keys.includes(key));
  if (unknown) throw new TypeError(`there is no option ${unknown}; there are ${keys.join(", ")}`);
  return options;
}

/** @param {string} name @param {string} host @param {number} port @returns {api.Peer} */
function peerAt(name, host, port) {
  return { name, host, port, address: host.includes(":") ? `[${host}]:${port}` : `${host}:${port}` };
}

/** @param {Answer} answer @returns {api.Member[]} */
function membersOf(answer) {
  return Array.from(resultOf(answer).members, ({ name, addr, state, eligible, tags }) => {
    const [, host, port] = addr.match(/^\[?(.*?)\]?:(\d+)$/);
    return { ...peerAt(name, host, Number(port)), state, eligible, tags };
  });
}

/** @param {Answer} answer @returns {api.Instance[]} */
function instancesOf(answer) {
  try {
    const { instances } = resultOf(answer);
    return Array.from(instances, ({ node, addr, port, id, tags, meta }) => ({ ...peerAt(node, addr, port), id, tags, meta }));
  } catch (error) {
    if (hasType(error, "no-such-service")) return [];
    throw error;
  }
}
