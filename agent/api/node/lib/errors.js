// The errors of this package, and which of the agent's problems each stands for.

export class PeerError extends Error {
  /** @param {string} detail @param {string} type @param {string} fix */
  constructor(detail, type, fix) {
    super(fix ? `${detail} (${fix})` : detail);
    this.name = new.target.name;
    this.type = type;
    this.fix = fix;
  }
}

export class Unavailable extends PeerError {}
export class NoPeer extends PeerError {}
export class LockTimeout extends PeerError {}
export class LockLost extends PeerError {}

/** @type {[typeof PeerError, string[]][]} */
const classes = [
  [Unavailable, ["redis", "not-joined", "stopping", "too-many-leases", "too-many-streams"]],
  [NoPeer, ["no-peers", "no-match", "no-owner"]],
  [LockTimeout, ["lock-held"]],
  [LockLost, ["lock-lost", "no-such-lease"]],
];

/** @param {Record<string, string>} problem a problem document of the agent @returns {PeerError} */
export function errorOf({ type = "bad-answer", detail = "the call was refused", fix = "" }) {
  const kind = type.replace("urn:peer:error:", "");
  const Class = classes.find(([, kinds]) => kinds.includes(kind))?.[0] ?? PeerError;
  // The agent's advice for a held lock names a field and a route of HTTP.
  return new Class(detail, kind, Class === LockTimeout ? "raise wait, or leave it out to wait without a limit" : fix);
}

/** @param {unknown} error @param {...string} types @returns {boolean} */
export function hasType(error, ...types) {
  return error instanceof PeerError && types.includes(error.type);
}

/** @param {string} what @param {unknown} error @returns {void} */
export function warn(what, error) {
  process.emitWarning(`${what}: ${error}`, "PeerWarning");
}
