// The clock, timers and abort signals. All times in this package are in milliseconds.
"use strict";

const MAX_TIMER = 2 ** 31 - 1; // a longer timer would fire at once
const SOFT_STEPS = 6; // twice the turns of the event loop that it takes to connect, send and read

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listenersOf = new WeakMap();

/** @returns {number} */
function now() {
  return performance.now();
}

/**
 * Lets the process exit while timer is pending. Under jsdom, a timer is a plain number.
 * @param {NodeJS.Timeout} timer @returns {NodeJS.Timeout} timer
 */
function unref(timer) {
  timer.unref?.();
  return timer;
}

/** @param {number} deadline @param {() => void} expire @returns {NodeJS.Timeout | undefined} */
function setDeadline(deadline, expire) {
  const delay = Math.max(Math.ceil(deadline - now()), 1);
  return delay > MAX_TIMER ? undefined : unref(setTimeout(expire, delay));
}

/**
 * Like setDeadline, but one turn of the event loop uses up only one step of the time, however long
 * it blocks. The caller must clear the timer, even after it has expired.
 * @type {typeof setDeadline}
 */
function setSoftDeadline(deadline, expire) {
  let steps = 0;
  const step = () => {
    steps++;
    if (steps === SOFT_STEPS) expire();
  };
  return unref(setInterval(step, Math.max(Math.ceil((deadline - now()) / SOFT_STEPS), 1)));
}

/**
 * Calls listener when signal is aborted, or at once if it already is. All calls share one event
 * listener, because Node warns of a leak above ten.
 * @param {AbortSignal | undefined} signal @param {() => void} listener
 * @returns {() => void} a function that removes the listener
 */
function onAbort(signal, listener) {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => {};
  const listeners = listenersOf.get(signal) ?? new Set();
  listenersOf.set(signal, listeners);
  listeners.add(listener);
  signal.addEventListener("abort", notify); // adding it again has no effect
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener("abort", notify);
  };
}

/** @this {AbortSignal} @returns {void} */
function notify() {
  for (const listener of listenersOf.get(this) ?? []) listener();
}

/**
 * Calls check, which may abort signal, whenever the signal's state is read. A timer alone would
 * abort it too late for the code that has just blocked the event loop.
 * @param {AbortSignal} signal @param {() => void} check @returns {AbortSignal} signal
 */
function checkOnRead(signal, check) {
  for (const key of ["aborted", "reason", "throwIfAborted"]) {
    const get = () => {
      check();
      return Reflect.get(Object.getPrototypeOf(signal), key, signal);
    };
    Object.defineProperty(signal, key, { get, configurable: true });
  }
  return signal;
}

/**
 * @typedef {object} WaitOptions
 * @property {AbortSignal} [signal]
 * @property {boolean} [background] the wait does not keep the process from exiting
 */

/** @param {number} delay @param {WaitOptions} options @returns {Promise<void>} resolves early on an abort */
async function sleep(delay, { signal, background } = {}) {
  let timer;
  let unlisten = () => {};
  await new Promise((resolve) => {
    timer = setTimeout(resolve, Math.max(delay, 0));
    if (background) unref(timer);
    unlisten = onAbort(signal, () => resolve(undefined));
  });
  clearTimeout(timer);
  unlisten();
}

module.exports = { checkOnRead, MAX_TIMER, now, onAbort, setDeadline, setSoftDeadline, sleep, unref };
