// The errors of this package, and which of the agent's problems each stands for.
"use strict";

const { nameOf } = require("./address.js");

const NOT_CONNECTED = ["ECONNREFUSED", "FailedToOpenSocket"]; // the second is Bun's code for a missing socket
const START_FIX = "start `peer agent`, or set PEER_HTTP_ADDR to its address";

// A bundler such as Next.js can load several copies of this package. Each error class has a global
// symbol, its brand, by which instanceof recognizes the other copies' errors. A user's subclass has
// no entry here, so it matches only its own instances.
/** @type {Map<Function, symbol>} */
const brands = new Map();

class PeerError extends Error {
  /** @param {string} detail @param {string} type @param {string} fix @param {ErrorOptions} [options] */
  constructor(detail = "", type = "", fix = "", options = undefined) {
    super(fix ? `${detail} (${fix})` : detail, options);
    this.name = new.target.name;
    this.type = type;
    this.fix = fix;
  }

  /** @param {any} value @returns {boolean} */
  static [Symbol.hasInstance](value) {
    const brand = brands.get(this);
    if (!brand) return super[Symbol.hasInstance](value);
    return Object.getPrototypeOf(Object(value))?.[brand] === true;
  }
}

class Unavailable extends PeerError {}
class NoPeer extends PeerError {}
class LockTimeout extends PeerError {}
class LockLost extends PeerError {}

// A minifier renames classes, but not keys.
for (const [name, Class] of Object.entries({ PeerError, Unavailable, NoPeer, LockTimeout, LockLost })) {
  Object.defineProperty(Class, "name", { value: name });
  const brand = Symbol.for(`@peerhq/client.${name}`);
  Object.defineProperty(Class.prototype, brand, { value: true });
  brands.set(Class, brand);
}

/** @type {[typeof PeerError, string[]][]} */
const classes = [
  [Unavailable, ["redis", "not-joined", "stopping", "too-many-leases", "too-many-streams"]],
  [NoPeer, ["no-peers", "no-match", "no-owner"]],
  [LockTimeout, ["lock-held"]],
  [LockLost, ["lock-lost", "no-such-lease"]],
];

/** @param {Record<string, string>} problem a problem document of the agent @returns {PeerError} */
function errorOf({ type = "bad-answer", detail = "the call was refused", fix = "" }) {
  const kind = type.replace("urn:peer:error:", "");
  const Class = classes.find(([, kinds]) => kinds.includes(kind))?.[0] ?? PeerError;
  // The agent's advice for a held lock names a field and a route of HTTP.
  return new Class(detail, kind, Class === LockTimeout ? "raise wait, or leave it out to wait without a limit" : fix);
}

/**
 * @param {import("./address.js").Endpoint} endpoint @param {unknown} cause the error of a socket or of node:http
 * @returns {Unavailable}
 */
function unavailable(endpoint, cause) {
  if (endpoint.socketPath && isDenial(cause)) return deniedSocket(endpoint, cause);
  const { code = "", syscall, message } = /** @type {NodeJS.ErrnoException} */ (cause);
  let type = "unreachable";
  let fix = "see `peer status`";
  if (/CERT|TLS|SSL|EPROTO|SIGNATURE/.test(code)) {
    fix = "check that the agent has TLS, and set PEER_HTTP_CA_FILE to its CA certificate";
  } else if (code === "EMFILE") {
    fix = "each waiting call needs a file descriptor: raise `ulimit -n`, or LimitNOFILE in the unit";
  } else if (syscall === "connect" || syscall === "getaddrinfo" || NOT_CONNECTED.includes(code)) {
    fix = START_FIX;
  } else {
    type = { ECONNRESET: "cut", EPIPE: "cut", ETIMEDOUT: "timeout" }[code] ?? "bad-answer";
  }
  return new Unavailable(`the agent at ${nameOf(endpoint)}: ${message || code}`, type, fix, { cause });
}

/** @param {any} error @returns {boolean} whether nothing listens at the agent's address */
function isNoListener({ cause, fix }) {
  return fix === START_FIX && [...NOT_CONNECTED, "ENOENT"].includes(cause?.code);
}

/** @param {any} cause the error of a socket @returns {boolean} */
function isDenial(cause) {
  return cause?.syscall === "connect" && ["EACCES", "EPERM"].includes(cause.code);
}

/** @param {import("./address.js").Endpoint} endpoint @param {unknown} cause @returns {Unavailable} */
function deniedSocket(endpoint, cause) {
  const fix = "check the permissions of the socket and its directory, and any SELinux policy (see `peer help install`)";
  return new Unavailable(`the agent at ${nameOf(endpoint)}: permission denied`, "unreachable", fix, { cause });
}

/** @param {string} code @param {string} message @returns {Error} */
function socketError(code, message) {
  return Object.assign(new Error(message), { code });
}

/**
 * Reports whether error is the reason of a signal, or the AbortError in which Node wraps that reason.
 * @param {any} error @param {unknown} reason @returns {boolean}
 */
function isCausedBy(error, reason) {
  return reason !== undefined && [error, error?.cause].includes(reason);
}

/** @param {unknown} error @returns {string} its type, or "" if it is not a PeerError */
function typeOf(error) {
  return error instanceof PeerError ? error.type : "";
}

/** @param {unknown} error @param {...string} types @returns {boolean} */
function hasType(error, ...types) {
  return types.includes(typeOf(error));
}

/** @param {string} what @param {unknown} error @returns {void} */
function warn(what, error) {
  process.emitWarning(`${what}: ${error}`, "PeerWarning");
}

exports.LockLost = LockLost;
exports.LockTimeout = LockTimeout;
exports.NoPeer = NoPeer;
exports.PeerError = PeerError;
exports.Unavailable = Unavailable;
exports.errorOf = errorOf;
exports.deniedSocket = deniedSocket;
exports.hasType = hasType;
exports.isCausedBy = isCausedBy;
exports.isDenial = isDenial;
exports.isNoListener = isNoListener;
exports.socketError = socketError;
exports.typeOf = typeOf;
exports.unavailable = unavailable;
exports.warn = warn;
