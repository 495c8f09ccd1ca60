// Mocks a running agent with the library that the argument names. The agent must stay unchanged.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, NoPeer, PeerError } from "@peerhq/client";

const load = createRequire(import.meta.url); // unlike import, it searches NODE_PATH
const address = process.env.PEER_HTTP_ADDR;
const origin = `http://${address}`;

// Each blocks all requests. reply mocks one response, and allow does what the manual says.
const libraries = {
  nock() {
    const loaded = load("nock");
    const nock = loaded.default ?? loaded;
    nock.disableNetConnect();
    return {
      reply: (method, path, status, body) => nock(origin)[method](path).query(true).reply(status, body),
      allow() {
        nock.cleanAll();
        nock.enableNetConnect(address);
      },
    };
  },
  msw() {
    const { http, HttpResponse, passthrough } = load("msw");
    const server = load("msw/node").setupServer(http.all("*", () => HttpResponse.error()));
    server.listen();
    return {
      reply: (method, path, status, body) => server.use(http[method](origin + path, () => HttpResponse.json(body, { status }), { once: true })),
      allow: () => server.use(http.all(`${origin}/*`, passthrough)),
    };
  },
};

await new Agent().register("web", 8000);
const { reply, allow } = libraries[process.argv[2]]();
const agent = new Agent();
await assert.rejects(agent.deregister("web"), PeerError);

reply("delete", "/v1/services/web", 200, {});
await agent.deregister("web");
reply("get", "/v1/next", 200, { peers: [{ name: "mock", addr: "127.0.0.1", port: 81 }] });
assert.equal((await agent.next("web")).name, "mock");
await sleep(10); // a mock that closes its connection must not be mistaken for a restarting agent
reply("get", "/v1/next", 503, { type: "urn:peer:error:no-peers" });
await assert.rejects(agent.next("web"), NoPeer);

const grant = { name: "demo", lease: "mock", fence: 7, ttl_ms: 60_000, expires_in_ms: 60_000, elapsed_ms: 0 };
reply("post", "/v1/locks/demo", 200, grant);
reply("post", "/v1/locks/demo/release", 200, grant);
assert.equal(await agent.lock("demo", (lock) => lock.fence), 7n);

allow();
assert.equal((await agent.next("web")).port, 8000);
assert.ok(await agent.lock("demo", (lock) => sleep(100).then(() => lock.held)));
const announcement = await agent.announce("api", 8001);
assert.equal((await agent.next("api")).port, 8001);
await announcement.close();
assert.deepEqual(await agent.instances("api"), []);
