// A lock as the application sees it: around a function, or with an explicit release.
"use strict";

/** @import * as api from "../types.js" */
/** @import { Lease } from "./lease.js" */
/** @import { Waiter } from "./waiter.js" */
const { isCausedBy } = require("./errors.js");
const { refuseGenerator } = require("./options.js");
const { onAbort } = require("./waiting.js");

/** Tells lead that its work has stopped for `peer suspend`. Other locks are never suspended. */
class Suspended extends Error {}

/**
 * A success does not abort the lock's signal, because the caller may still be reading a response that uses it.
 * @template T
 * @param {Waiter} waiter @param {api.Work<T>} work @param {(lease: Lease) => void} [onReturn] runs before the release
 * @returns {Promise<T>}
 */
async function withLock(waiter, work, onReturn) {
  const lease = await waiter.acquire();
  lease.startLimit(waiter.atMost);
  const unlisten = relayAbort(waiter.signal, lease);
  let result;
  try {
    result = await work(viewOf(lease));
    refuseGenerator(result);
    onReturn?.(lease);
  } catch (error) {
    lease.abort(`the function that held lock "${lease.name}" failed`, { cause: error });
    if (lease.suspended && isCausedBy(error, lease.stop.signal.reason)) throw new Suspended();
    throw isCausedBy(error, lease.loss) ? lease.loss : error;
  } finally {
    unlisten();
    await lease.release();
  }
  if (lease.loss) throw lease.loss;
  if (lease.suspended) throw new Suspended();
  return result;
}

/** @param {Waiter} waiter @returns {Promise<api.AcquiredLock>} */
async function acquire(waiter) {
  const lease = await waiter.acquire();
  lease.startLimit(waiter.atMost);
  const unlisten = relayAbort(waiter.signal, lease);
  /** @type {Promise<void> | undefined} */
  let released;
  const release = async () => {
    if (released) return released;
    unlisten();
    released = lease.release();
    await released;
    if (lease.loss) throw lease.loss;
  };
  return Object.assign(viewOf(lease), { name: lease.name, release, [Symbol.asyncDispose]: release });
}

/** @param {AbortSignal | undefined} signal @param {Lease} lease @returns {() => void} */
function relayAbort(signal, lease) {
  return onAbort(signal, () => lease.stop.abort(signal?.reason));
}

/** @param {Lease} lease @returns {api.Lock} */
function viewOf(lease) {
  const lock = {
    fence: lease.fence,
    get signal() {
      return lease.signal;
    },
    get held() {
      return lease.check();
    },
  };
  const toJSON = () => ({ name: lease.name, fence: String(lease.fence), held: lease.check() });
  return Object.defineProperties(lock, {
    extend: { value: () => lease.extend(), writable: true, configurable: true },
    toJSON: { value: toJSON, writable: true },
  });
}

exports.acquire = acquire;
exports.Suspended = Suspended;
exports.withLock = withLock;
