// The driver for Node's fetcher; see ../adapter_driver_test.go.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent();
const fetchers = new Map();

function newFetcher({ service, tags, host_tags, policy, keyed, timeout_ms, ca }) {
  const key = keyed && ((request) => request.headers.get("x-user"));
  return agent.fetcher(service, { tags, hostTags: host_tags, policy, key, timeout: timeout_ms, tls: ca && { ca: readFileSync(ca, "utf8") } });
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const { client, method, url, headers, body, stream } = JSON.parse(line);
  const send = fetchers.getOrInsertComputed(JSON.stringify(client), () => newFetcher(client));
  try {
    const response = await send(url, { method, headers, body: stream ? ReadableStream.from([Buffer.from(body)]) : body, duplex: "half" });
    console.log(response.status, await response.text());
  } catch (error) {
    console.log(error instanceof TypeError ? "error" : "foreign error", error.message, error.cause?.message ?? "");
  }
});
