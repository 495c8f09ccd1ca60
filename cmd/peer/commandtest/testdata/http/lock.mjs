#!/usr/bin/env node
// Holds a lock through the agent of this host, with the standard library of Node 18 only.
//
//   await hold("report", {}, ({ fence, signal }) => makeReport(fence, { signal }));
//
// As a program, `lock.mjs NAME COMMAND ARG...` runs COMMAND with the fencing token in
// FENCE. If the lock is lost, it kills COMMAND and exits with 76.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { realpathSync } from "node:fs";
import http from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const MARGIN_MS = 200; // the work is stopped this long before the lock expires
const RETRY_MS = 100; // the pause between attempts to reach a restarting agent
const RELEASE_TIMEOUT_MS = 2000;

export class LockLost extends Error {}

// post sends a request about a lock.
function post(name, action, body, signal) {
  return http
    .request(`http://${process.env.PEER_HTTP_ADDR || "127.0.0.1:7980"}`, {
      method: "POST",
      path: `/v1/locks/${encodeURIComponent(name)}/${action}`,
      headers: { "Content-Type": "application/json" },
      agent: false,
      signal,
    })
    .on("error", () => {}) // the caller gets the error when it awaits or reads the response
    .end(JSON.stringify(body));
}

// call sends a request, and returns the HTTP status and the JSON answer. The status is 0 if the
// agent does not answer.
async function call(name, action, body, signal) {
  try {
    const [response] = await once(post(name, action, body, signal), "response");
    return { status: response.statusCode, answer: await json(response) };
  } catch {
    return { status: 0 };
  }
}

// hold waits for a lock, and holds it until work has ended. Work must stop when its signal aborts;
// then hold throws LockLost. Options: ttl_ms, wait_ms, slots, shared, command.
export async function hold(name, options, work) {
  const began = performance.now(); // taken before the request, so that deadlines err on the early side
  const request = post(name, "hold", { pid: process.pid, resumable: true, ...options });
  const lost = new AbortController();
  const ended = new AbortController(); // aborts when the lock is lost or the work has ended
  const lose = (reason) => {
    if (!ended.signal.aborted) lost.abort(new LockLost(`lock ${name} lost: ${reason}`));
    ended.abort();
  };
  let timer, lease;
  // extend moves the deadline to the expiry that an event of the agent confirms.
  const extend = (sent, event) => {
    // Count from the request, not from now: the event may have been delayed in transit.
    const written = Math.min(sent + event.elapsed_ms, performance.now());
    const left = written + (event.expires_in_ms ?? 0) - MARGIN_MS - performance.now();
    clearTimeout(timer);
    if (left > 0) timer = setTimeout(lose, left, "it was not renewed in time").unref();
    else lose("it was confirmed too late");
  };
  // resume renews the lease by polling, once the agent has closed the stream (as for a restart).
  // Until a renewal succeeds, the last deadline applies.
  const resume = async () => {
    for (let renewed = false; !ended.signal.aborted; ) {
      const sent = performance.now();
      const { status, answer } = await call(name, "renew", { ...lease, wait: renewed }, ended.signal);
      renewed = status === 200;
      if (renewed) extend(sent, answer);
      else if (status === 404 || status === 409) lose(answer.detail);
      else await sleep(RETRY_MS);
    }
  };
  try {
    const [response] = await once(request, "response");
    if (response.statusCode !== 200) throw new Error((await json(response)).detail);
    const { localAddress: host, localPort: port } = response.socket;
    const localAddr = host?.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
    const fence = await new Promise((resolve, reject) => {
      let resumes = false;
      let partial = ""; // a line counts only when it is complete
      response.on("error", () => {}).on("close", () => {
        reject(new Error("the agent closed the connection"));
        if (resumes) resume();
        else lose("the agent closed the connection");
      });
      response.setEncoding("utf8").on("data", (text) => {
        const lines = (partial + text).split("\n");
        partial = lines.pop();
        for (const event of lines.map((line) => JSON.parse(line))) {
          if (["acquired", "held", "detached"].includes(event.type)) extend(began, event);
          if (event.type === "acquired") {
            lease = { lease: event.lease, at_least_ms: options.at_least_ms };
            // Resume only without a proxy: if a proxy drops the connection, the agent may still run
            // and release the lock.
            resumes = event.client === localAddr;
            resolve(event.fence);
          }
          if (event.type === "detached") resumes = true;
          if (event.type === "failed") reject(new Error(event.problem.detail));
          if (event.type === "lost" || event.type === "released") lose(event.reason ?? event.type);
        }
      });
    });
    lost.signal.throwIfAborted();
    try {
      return await work({ fence, signal: lost.signal });
    } finally {
      lost.signal.throwIfAborted();
    }
  } finally {
    ended.abort();
    clearTimeout(timer);
    // A resumed lock has no connection whose end would release it. If no agent answers, it expires.
    if (lease?.lease) await call(name, "release", lease, AbortSignal.timeout(RELEASE_TIMEOUT_MS));
    request.destroy(); // leaves the queue
  }
}

async function main(name, command, ...args) {
  if (!command) throw new Error("usage: lock.mjs NAME COMMAND ARG...");
  return hold(name, { ttl_ms: 6000, command: "lock.mjs" }, async ({ fence, signal }) => {
    const child = spawn(command, args, { stdio: "inherit", env: { ...process.env, FENCE: fence } });
    signal.addEventListener("abort", () => child.kill("SIGKILL"));
    const [code] = await once(child, "exit");
    return code ?? 1;
  });
}

if (process.argv[1] && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  process.exitCode = await main(...process.argv.slice(2)).catch((error) => {
    console.error(`lock.mjs: ${error.message}`);
    return error instanceof LockLost ? 76 : 1;
  });
}
