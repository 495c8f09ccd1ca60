// The driver for Node; see ../doc.go.

import { subscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { Agent, PeerError } from "../../../agent/api/node/index.js";

const agent = new Agent();
const endOfInput = once(process.stdin.resume(), "end");
const interrupt = new AbortController();
process.on("SIGINT", () => interrupt.abort());

const commands = {
  async lock(name, ttl, wait, slots) {
    const options = { ttl: +ttl, wait: wait < 0 ? undefined : +wait, slots: +slots || undefined };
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

  async burst(calls) {
    await agent.next();
    let opened = 0;
    subscribe("net.client.socket", () => opened++);
    const picks = Array.from({ length: +calls }, () => agent.next());
    await nextTurn();
    console.log(opened < calls / 4 ? "paced" : `${opened} silent connections`);
    console.log(`${(await Promise.all(picks)).length} picks`);
  },

  abandon() {
    new Agent().lock("demo", { ttl: 60_000 }, (lock) => new Promise(() => console.log(`acquired ${lock.fence}`)));
    setInterval(globalThis.gc, 200).unref();
  },

  async block() {
    await agent.lock("demo", { ttl: 2000 }, (lock) => {
      console.log(`acquired ${lock.fence}`);
      process.kill(process.pid, "SIGSTOP");
      console.log(lock.held ? "still held" : "lost");
    });
  },
};

try {
  await commands[process.argv[2]](...process.argv.slice(3));
} catch (error) {
  console.error(error);
  if (error instanceof PeerError) console.log("error", error.name, error.fix ? error.type : "without a fix");
  else console.log(error === interrupt.signal.reason ? "aborted" : "unknown error");
}
