// Follows a list of the agent by long polling.

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { hasType, Unavailable, warn } from "./errors.js";

const POLL = 30_000;
const RETRY_PAUSE = 250;
const SETTLE = 3000; // a restarted agent may need this long to know all members

/**
 * Yields the list at path, which ends in ? or &, and then each one that differs.
 * @template T
 * @param {import("./transport.js").Transport} transport @param {string} path
 * @param {(answer: import("./transport.js").Answer) => T[]} decode @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<T[], void>}
 */
export async function* watch(transport, path, decode, signal) {
  /** @type {Set<string> | undefined} */
  let last;
  let index = "";
  let away = false;
  let settledAt = 0;
  for (;;) {
    let list;
    try {
      const query = index && `index=${index}&wait=${POLL}ms`;
      const answer = await transport.request("GET", path + query, { timeout: POLL + transport.timeout, signal });
      list = decode(answer);
      index = String(answer.headers["x-peer-index"] ?? "");
      if (away) settledAt = performance.now() + SETTLE;
    } catch (error) {
      signal?.throwIfAborted();
      const mayPass = last ? error instanceof Unavailable : hasType(error, "not-joined");
      if (!mayPass) throw error;
      if (!away) warn("the watch goes on when the agent is back", error);
    }
    away = !list;
    const current = new Set(list?.map((entry) => JSON.stringify(entry)));
    const incomplete = performance.now() < settledAt && [...(last ?? [])].some((entry) => !current.has(entry));
    if (!list || incomplete) {
      index = "";
    } else if (!isDeepStrictEqual(current, last)) {
      last = current;
      yield list;
    }
    if (!index) await sleep(RETRY_PAUSE);
  }
}
