export { Agent } from "./lib/agent.js";
export { LockLost, LockTimeout, NoPeer, PeerError, Unavailable } from "./lib/errors.js";
