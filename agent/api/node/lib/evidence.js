// Reads from the file system when an agent last ran, which a new process cannot know otherwise.
"use strict";

const { fs, path } = require("./builtins.js");

/**
 * The agent creates its socket when it starts, and touches SOCKET.alive every second.
 * @param {string} socketPath @returns {import("./outage.js").Evidence}
 */
function readEvidence(socketPath) {
  let heartbeat = `${socketPath}.alive`;
  const folder = path.dirname(socketPath);
  // Agents up to v0.7.0 have no such file, but removing the socket changes its directory. Only the
  // agent's own directory counts, because one such as /tmp changes all the time.
  if (path.basename(folder) === "peer" && age(heartbeat) === Infinity) heartbeat = folder;
  return { sinceAlive: age(heartbeat), socketAge: age(socketPath) };
}

/** @param {string} file @returns {number} */
function age(file) {
  try {
    return Math.abs(Date.now() - fs.statSync(file).mtimeMs); // a time far in the future is not recent
  } catch {
    return Infinity;
  }
}

module.exports = { readEvidence };
