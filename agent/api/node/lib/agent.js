// The calls of the package. types.d.ts describes them.
"use strict";

/** @import * as api from "../types.js" */
/** @import { Request } from "./http.js" */
const { lead } = require("./campaign.js");
const { Hold } = require("./hold.js");
const { resultOf, segment } = require("./http.js");
const { acquire, withLock } = require("./lock.js");
const { only, optionsAndWork, signalIn } = require("./options.js");
const { reportable, Reporter } = require("./report.js");
const { keepThreadFor } = require("./standby.js");
const { Transport } = require("./transport.js");
const { Waiter } = require("./waiter.js");
const { watch } = require("./watch.js");

const LOCK_OPTIONS = ["wait", "ttl", "slots", "shared", "atLeast", "atMost", "signal"];
const NEXT_OPTIONS = ["tags", "policy", "key", "signal"];
const REGISTER_OPTIONS = ["id", "host", "tags", "meta", "check", "expireAfter", "signal"];
const MEMBERS = { method: "GET", path: "/v1/members" };

/** @implements {api.Agent} */
class Agent {
  #transport;
  #reporter;

  /** @param {api.AgentOptions} options */
  constructor(options = {}) {
    this.#transport = new Transport(only(options, "address", "token", "tls", "timeout"));
    this.#reporter = new Reporter(this.#transport);
    keepThreadFor(this.#transport); // a lease keeps its transport, even if the Agent is dropped
  }

  /** @type {api.Agent["close"]} */
  async close() {
    this.#transport.closeIdle();
  }

  /** @returns {Promise<void>} */
  [Symbol.asyncDispose]() {
    return this.close();
  }

  /** @type {api.Agent["status"]} */
  async status(options) {
    // It is never repeated, because its caller wants to know whether the agent is up.
    return resultOf(await this.#transport.request({ method: "GET", path: "/v1/status" }, { signal: signalIn(options) }));
  }

  /** @type {api.Agent["members"]} */
  async members(options) {
    return membersOf(await this.#call(MEMBERS, signalIn(options)));
  }

  /** @type {api.Agent["watchMembers"]} */
  watchMembers(options = {}) {
    return watch(this.#transport, MEMBERS, membersOf, only(options, "signal").signal);
  }

  /** @type {api.Agent["next"]} */
  async next(service, options = {}) {
    const [peer] = await this.#select(service, only(options, ...NEXT_OPTIONS));
    return peer;
  }

  /** @type {api.Agent["pick"]} */
  async pick(service, options = {}) {
    const { count = 3, ...rest } = only(options, "count", ...NEXT_OPTIONS);
    return this.#select(service, { count, ...rest });
  }

  /** @type {api.Agent["report"]} */
  report(peer, outcome) {
    return this.#reporter.report(peer, outcome);
  }

  /** @type {api.Agent["announce"]} */
  async announce(name, port, options = {}) {
    const hold = new Hold(this.#transport, name, registration(port, only(options, ...REGISTER_OPTIONS, "required")));
    await hold.open(options);
    const close = () => hold.close();
    return { close, [Symbol.asyncDispose]: close };
  }

  /** @type {api.Agent["register"]} */
  async register(name, port, options = {}) {
    const body = registration(port, only(options, ...REGISTER_OPTIONS));
    await this.#call({ method: "PUT", path: `/v1/services/${segment(name)}`, body }, options.signal);
  }

  /** @type {api.Agent["deregister"]} */
  async deregister(name, options) {
    await this.#call({ method: "DELETE", path: `/v1/services/${segment(name)}` }, signalIn(options));
  }

  /** @type {api.Agent["instances"]} */
  async instances(name, options) {
    return instancesOf(await this.#readCatalog(instancesRequest(name), signalIn(options)));
  }

  /** @type {api.Agent["watchInstances"]} */
  watchInstances(name, options = {}) {
    return watch(this.#transport, instancesRequest(name), instancesOf, only(options, "signal").signal);
  }

  /** @template T @param {string} name @param {...(api.LockOptions | api.Work<T>)} args @returns {Promise<T>} */
  async lock(name, ...args) {
    const [options, work] = optionsAndWork("lock", args, ...LOCK_OPTIONS);
    return withLock(new Waiter(this.#transport, name, options), work);
  }

  /** @param {string} name @param {api.LockOptions} options @param {unknown} [work] @returns {Promise<api.AcquiredLock>} */
  async acquire(name, options = {}, work = undefined) {
    if (typeof work === "function") throw new TypeError("acquire runs no function: use agent.lock(name, options, async (lock) => …)");
    return acquire(new Waiter(this.#transport, name, only(options, ...LOCK_OPTIONS)));
  }

  /** @param {string} name @param {...(api.LeadOptions | api.Work<unknown>)} args @returns {Promise<void>} */
  async lead(name, ...args) {
    const [options, work] = optionsAndWork("lead", args, "ttl", "atMost", "signal");
    return lead(new Waiter(this.#transport, name, options).asLeader(), work);
  }

  /** @param {string | undefined} service @param {api.PickOptions} options @returns {Promise<api.Peer[]>} */
  async #select(service, { count, tags = [], policy, key, signal }) {
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries({ service, count, policy, key })) {
      if (value !== undefined) query.append(name, String(value));
    }
    for (const tag of [tags].flat()) query.append("service_tag", tag);
    const { peers } = await this.#readCatalog({ method: "GET", path: `/v1/next?${query}` }, signal);
    return Array.from(peers, ({ name, addr, port, service, id }) => reportable(peerAt(name, addr, port), { name, service, id }));
  }

  /** @param {Request} request @param {AbortSignal} [signal] @returns {Promise<any>} */
  async #readCatalog(request, signal) {
    const result = await this.#call(request, signal);
    this.#transport.outage.recordJoined();
    return result;
  }

  /** @param {Request} request @param {AbortSignal} [signal] @returns {Promise<any>} */
  async #call(request, signal) {
    const transport = this.#transport;
    const idempotent = request.method !== "DELETE"; // a second one would report that there is no such instance
    const call = () => transport.rideOut((deadline) => transport.request(request, { deadline, signal }), { signal, idempotent });
    return resultOf(await transport.queues.calls.run(call, signal));
  }
}

/** @param {number} port @param {api.RegisterOptions} options @returns {object} */
function registration(port, { id, host, tags, meta, check, expireAfter = 0 }) {
  if (!Number.isFinite(expireAfter)) throw new RangeError("expireAfter must be milliseconds");
  return { port, id, addr: host, tags, meta, check, expire_after_ms: Math.round(expireAfter) || undefined };
}

/** @param {string} name @returns {Request} */
function instancesRequest(name) {
  return { method: "GET", path: `/v1/services/${segment(name)}?eligible=true`, acceptedError: "no-such-service" };
}

/** @param {string} name @param {string} host @param {number} port @returns {api.Peer} */
function peerAt(name, host, port) {
  return { name, host, port, address: host.includes(":") ? `[${host}]:${port}` : `${host}:${port}` };
}

/** @param {any} result @returns {api.Member[]} */
function membersOf(result) {
  return Array.from(result.members, ({ name, addr, state, eligible, tags }) => {
    const [, host, port] = addr.match(/^\[?(.*?)\]?:(\d+)$/);
    return { ...peerAt(name, host, Number(port)), state, eligible, tags };
  });
}

/** @param {any} result a service, or the problem document for an unknown one @returns {api.Instance[]} */
function instancesOf({ instances = [] }) {
  return Array.from(instances, ({ node, addr, port, id, tags, meta }) => ({ ...peerAt(node, addr, port), id, tags, meta }));
}

exports.Agent = Agent;
