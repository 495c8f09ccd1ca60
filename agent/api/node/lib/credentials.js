// The token and the certificates that the environment names.
"use strict";

const { fs } = require("./builtins.js");

/** @param {string} [given] @returns {string | undefined} read each time, because the file may be replaced */
function currentToken(given) {
  const token = (given ?? fileNamedBy("PEER_HTTP_TOKEN_FILE"))?.trim();
  if (!token) return token;
  if (!given && /[\0\uFFFD]/.test(token)) {
    const file = process.env.PEER_HTTP_TOKEN_FILE;
    throw new TypeError(`the token file ${file} is not UTF-8, and may be UTF-16: save it as UTF-8`);
  }
  if (/[\0\r\n]/.test(token)) throw new TypeError("the agent's token must be one line");
  return token;
}

/** @returns {import("../types.js").AgentOptions["tls"]} */
function tlsFromEnvironment() {
  const [ca, cert, key] = ["CA", "CERT", "KEY"].map((kind) => fileNamedBy(`PEER_HTTP_${kind}_FILE`));
  return { ca, cert, key };
}

/** @param {string} variable @returns {string | undefined} */
function fileNamedBy(variable) {
  const path = process.env[variable];
  return path ? fs.readFileSync(path, "utf8") : undefined;
}

module.exports = { currentToken, tlsFromEnvironment };
