// The driver for Node; see ../doc.go.

import { once } from "node:events";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, PeerError } from "../../../agent/api/node/index.js";

const agent = new Agent();
const input = createInterface({ input: process.stdin });
const endOfInput = once(input, "close");
const interrupt = new AbortController();
process.on("SIGINT", () => interrupt.abort());

const ports = (peers) => peers.map(({ port }) => port).join(" ");

// Each returns the line to print.
const calls = {
  ready: async () => "ready",
  status: async () => (await agent.status()).node.name,
  instances: () => agent.instances("web").then(ports),
  pick: () => agent.pick("web").then(ports),
  by_key: async () => (await agent.next("web", { policy: "by_key", key: "user" })).port,
  "bad-policy": () => agent.next("web", { policy: "bad-policy" }),
  lock: () => agent.lock("demo", { wait: 0 }, () => "locked"),
  "register-expiring": () => agent.register("web", 8000, { check: { ttl_ms: 60_000 }, expireAfter: 1000 }).then(() => "registered"),
  deregister: () => agent.deregister("web"),
  explain: () => agent.next().then(() => "ok", String),
};

const commands = {
  async lock(name, ttl, wait, slots) {
    const options = { ttl: +ttl, wait: wait < 0 ? undefined : +wait, slots: slots > 0 ? +slots : undefined, shared: slots < 0 };
    await agent.lock(name, { ...options, signal: interrupt.signal }, async (lock) => {
      globalThis.gc();
      console.log(`acquired ${lock.fence}`);
      await Promise.race([endOfInput, once(lock.signal, "abort")]);
      if (lock.signal.aborted) console.log(lock.held ? "still held" : "lost");
    });
    console.log("released");
  },

  async count(file, times) {
    const add = async () => {
      const number = Number(await readFile(file));
      await sleep(1);
      await writeFile(file, String(number + 1));
    };
    const task = async () => {
      for (let i = 0; i < times; i++) await agent.lock("counter", add);
    };
    await Promise.all([task(), task()]);
    console.log("counted");
  },

  async services() {
    console.log((await agent.status()).node.name, (await agent.members())[0].state, (await agent.next()).name);
    await agent.register("web", 81, { id: "one" });
    await agent.register("web", 82, { id: "two", host: "::1", tags: ["canary"] });
    const picks = await Promise.all([1, 2, 3, 4].map(() => agent.next("web")));
    console.log(...picks.map((peer) => peer.port).sort(), (await agent.next("web", { tags: ["canary"] })).address);
    await agent.deregister("one");
    console.log(...(await agent.instances("web")).map((instance) => instance.id));
    await agent.deregister("two");
    await agent.next("web");
  },

  async watch(service) {
    for await (const list of agent.watchInstances(service)) console.log("ports", ...list.map(({ port }) => port));
  },

  async "watch-members"() {
    for await (const list of agent.watchMembers()) console.log(...list.map(({ name, state }) => `${name} ${state}`));
  },

  async once(name, atLeast) {
    const lock = await agent.acquire(name, { wait: 0, ttl: 60_000, atLeast: +atLeast });
    console.log("running", lock.name);
    await endOfInput;
    await lock.release();
    await lock.release();
    console.log("released");
  },

  async batch(count) {
    const locks = await Promise.all(Array.from({ length: +count }, (_, i) => agent.acquire(`order/${i}`)));
    const held = locks.filter((lock) => lock.held);
    await Promise.all(locks.map((lock) => lock.release()));
    console.log(`${held.length} held`);
  },

  async lead(name) {
    await agent.lead(name, { ttl: 5000, signal: interrupt.signal }, async ({ fence, signal }) => {
      console.log(`acquired ${fence}`);
      try {
        const [line] = await Promise.race([endOfInput, once(input, "line", { signal })]);
        if (line) throw new Error(line);
      } finally {
        console.log("ended");
      }
    });
    console.log(interrupt.signal.aborted ? "aborted" : "released");
  },

  async limited(call, behavior, ttl, atMost, slots) {
    const work = async (lock) => {
      console.log(`acquired ${lock.fence}`);
      const line = once(input, "line");
      if (behavior === "hang") await line;
      if (behavior === "obey" && lock.held) await once(lock.signal, "abort");
      while (behavior === "extend" && !(await Promise.race([line, sleep(50)]))) lock.extend();
      lock.extend();
      console.log(lock.held ? "held" : "lost");
    };
    const options = { ttl: +ttl, atMost: +atMost };
    const holders = {
      lock: () => agent.lock("demo", { ...options, slots: slots > 0 ? +slots : undefined, shared: slots < 0 }, work),
      lead: () => agent.lead("demo", options, work),
      async forget() {
        console.log(`acquired ${(await agent.acquire("demo", options)).fence}`);
        globalThis.gc();
        await once(input, "line");
      },
    };
    await agent.lock("bystander", { ttl: 60_000 }, (bystander) => {
      bystander.extend();
      return holders[call]().catch(report);
    });
    console.log("bystander released");
  },

  async announce(mode) {
    const options = mode === "optional" ? { required: false } : {};
    const announcement = await agent.announce("web", 8000, { tags: ["canary"], ...options });
    console.log("announced");
    await endOfInput;
    await announcement.close();
    console.log("closed");
  },

  async calls() {
    for await (const line of input) await calls[line]().then(console.log, report);
    await agent.close();
  },

  abandon() {
    new Agent().lock("demo", { ttl: 60_000 }, (lock) => new Promise(() => console.log(`acquired ${lock.fence}`)));
    setInterval(globalThis.gc, 200).unref();
  },

  async busy(gate, atMost) {
    await agent.lock("demo", { ttl: 3000, atMost: +atMost }, (lock) => {
      console.log(`acquired ${lock.fence}`);
      while (!gate || (lock.held && !existsSync(gate))) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      console.log(lock.held ? "held" : "lost");
    });
    console.log("released");
  },

  async block() {
    await agent.lock("demo", { ttl: 2000 }, (lock) => {
      console.log(`acquired ${lock.fence}`);
      process.kill(process.pid, "SIGSTOP");
      console.log(lock.held ? "still held" : "lost");
    });
  },
};

function report(error) {
  console.error(error);
  if (error instanceof PeerError) console.log("error", error.name, error.fix ? error.type : "without a fix");
  else if (error instanceof RangeError) console.log("invalid:", error.message);
  else console.log(error === interrupt.signal.reason ? "aborted" : "unknown error");
}

await commands[process.argv[2]](...process.argv.slice(3))?.catch(report);
