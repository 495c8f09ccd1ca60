// The package is CommonJS, so that import and require share one copy of each class.
"use strict";

const { Agent } = require("./lib/agent.js");
const { LockLost, LockTimeout, NoPeer, PeerError, Unavailable } = require("./lib/errors.js");

module.exports = { Agent, LockLost, LockTimeout, NoPeer, PeerError, Unavailable };
