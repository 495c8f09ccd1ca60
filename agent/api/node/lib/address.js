// Where the agent listens.
"use strict";

const { fs, os } = require("./builtins.js");

/** @typedef {{ url: URL, socketPath?: string }} Endpoint */

const SYSTEM_DIRS = ["/run/peer", "/var/run/peer"];

/** @type {Endpoint} */
const defaultPort = { url: new URL("http://127.0.0.1:7980") };

/** @param {string} address a form that `peer --addr` takes @returns {Endpoint} */
function parseAddress(address) {
  if (/^(\/|unix:)/.test(address)) {
    return { url: new URL("http://localhost"), socketPath: address.replace(/^unix:(\/\/)?/, "") };
  }
  const port = /:\d+$/.test(address) ? "" : ":7980";
  const text = address.includes("://") ? address : `http://${address.replace(/^:/, "127.0.0.1:")}${port}`;
  if (!/^https?:[^@?]+$/.test(text) || !URL.canParse(text)) {
    throw new TypeError("write the agent's address as HOST:PORT, https://HOST:PORT or unix:///PATH");
  }
  return { url: new URL(text) };
}

/** @returns {Endpoint[]} the socket of the system's agent, and then those of this user's, as `peer` tries them */
function defaultSockets() {
  const uid = process.geteuid?.();
  if (uid === undefined) return [];
  const { XDG_RUNTIME_DIR, TMPDIR, HOME } = process.env;
  const own = [
    `${XDG_RUNTIME_DIR}/peer`,
    `${TMPDIR}/peer`,
    `/tmp/peer-uid${uid}`,
    `/dev/shm/peer-uid${uid}`,
    `${HOME}/.peer-${os.hostname()}`,
    `/run/user/${uid}/peer`,
  ].filter((folder) => folder.startsWith("/") && isOwn(folder, uid));
  return [...SYSTEM_DIRS, ...own].map((folder) => parseAddress(`${folder}/peer.sock`));
}

/**
 * Reports whether no other user could have put a socket into folder, to pose as the agent.
 * @param {string} folder @param {number} uid @returns {boolean}
 */
function isOwn(folder, uid) {
  try {
    const info = fs.lstatSync(folder);
    return info.isDirectory() && [0, uid].includes(info.uid) && (info.mode & 0o022) === 0;
  } catch {
    return false;
  }
}

/** @param {Endpoint} endpoint @returns {boolean} whether the system's agent has ever served there */
function hadSystemAgent({ socketPath }) {
  return SYSTEM_DIRS.some((folder) => socketPath === `${folder}/peer.sock`) && fs.existsSync(`${socketPath}.alive`);
}

/** @param {Endpoint} endpoint @returns {string} */
function nameOf({ url, socketPath }) {
  return socketPath ?? url.host;
}

module.exports = { defaultPort, defaultSockets, hadSystemAgent, nameOf, parseAddress };
