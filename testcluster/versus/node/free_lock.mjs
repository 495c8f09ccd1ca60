// Times a free lock in Node, in the same way as ../python/free_lock.py. ../python/lock.py runs it.
// It prints a JSON array with the median microseconds of the package, a bare socket and redis-semaphore.
// Each argument is the index.js of another version of the package, whose median is appended.

import { once } from "node:events";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { pathToFileURL } from "node:url";

import { Agent } from "../../../agent/api/node/index.js";

const load = createRequire(import.meta.url); // unlike import, it searches NODE_PATH
const Redis = load("ioredis");
const { Mutex } = load("redis-semaphore");

const BATCHES = 50;
const WARM_UP = 40; // batches that do not count; V8 needs about 1,500 locks to optimize the client
const BATCH_SIZE = 50;
const PATH = "/v1/locks/free";
const OPTIONS = { ttl_ms: 15000, wait_ms: 60000, resumable: true, pid: process.pid, command: "free_lock.mjs" };

const redis = new Redis(process.env.PEER_REDIS_URL);
const socket = connect(String(process.env.PEER_HTTP_ADDR)).setEncoding("utf8");

/**
 * Sends a request and parses its response, which is small enough to arrive in one read.
 * @param {string} path
 * @param {object} fields
 * @returns {Promise<{lease?: string}>}
 */
async function post(path, fields) {
  const body = JSON.stringify(fields);
  const headers = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  socket.write(`POST ${path} HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  const [response] = await once(socket, "data");
  if (!response.startsWith("HTTP/1.1 200")) throw new Error(response);
  return JSON.parse(response.slice(response.indexOf("\r\n\r\n")));
}

/** @param {{ Agent: typeof Agent }} version @returns {() => Promise<void>} */
function withPackage(version) {
  const agent = new version.Agent();
  return () => agent.lock("free", () => {});
}

async function bare() {
  const { lease } = await post(PATH, OPTIONS);
  await post(`${PATH}/release`, { lease });
}

async function direct() {
  const mutex = new Mutex(redis, "free", { lockTimeout: 15000 });
  await mutex.acquire();
  await mutex.release();
}

/** @param {number[]} values */
function median(values) {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];
}

const versions = await Promise.all(process.argv.slice(2).map((path) => import(pathToFileURL(path).href)));
/** @type {{run: () => Promise<void>, times: number[]}[]} */
const contenders = [withPackage({ Agent }), bare, direct, ...versions.map(withPackage)].map((run) => ({ run, times: [] }));
for (let batch = 0; batch < BATCHES; batch++) {
  for (const { run, times } of contenders) {
    for (let i = 0; i < BATCH_SIZE; i++) {
      const began = performance.now();
      await run();
      times.push(performance.now() - began);
    }
  }
}
console.log(JSON.stringify(contenders.map(({ times }) => median(times.slice(WARM_UP * BATCH_SIZE)) * 1000)));
socket.destroy();
redis.disconnect();
