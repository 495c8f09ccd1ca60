// What a fetcher has in common with fetch. The scenarios that it shares with Python and Go are in ../../adapter_test.go.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { Agent, NoPeer } from "@peerhq/client";

const routes = {
  "/echo": async (request, response) => response.end(`${request.method} ${request.headers["content-type"]} ${await text(request)}`),
  "/gzip": (_, response) => response.writeHead(200, { "content-encoding": "gzip", "set-cookie": ["a=1", "b=2"] }).end(gzipSync("unpacked")),
  "/empty": (_, response) => response.writeHead(204).end(),
  "/303": (_, response) => response.writeHead(303, { location: "/echo" }).end(),
  "/307": (_, response) => response.writeHead(307, { location: "/echo" }).end(),
  "/loop": (_, response) => response.writeHead(302, { location: "/loop" }).end(),
  "/data": (_, response) => response.writeHead(302, { location: "data:,text" }).end(),
  "/endless": (_, response) => response.write("first"),
  "/silent": () => {},
};
const server = createServer((request, response) => routes[request.url](request, response)).listen(0, "127.0.0.1");
await once(server, "listening");
server.unref();

const agent = new Agent();
await agent.register("web", server.address().port);
const web = agent.fetcher("web");

test("it takes a path, a URL or a Request", async () => {
  const init = { method: "POST", body: new URLSearchParams({ a: "1" }) };
  for (const args of [["/echo", init], [new URL("http://WEB/echo"), init], [new Request("http://web/echo", init)]]) {
    const response = await web(...args);
    assert.equal(await response.text(), "POST application/x-www-form-urlencoded;charset=UTF-8 a=1");
    assert.deepEqual([response.url, response.redirected], ["http://web/echo", false]);
  }
});

test("it decodes bodies and keeps repeated headers", async () => {
  const response = await web("/gzip");
  assert.deepEqual([await response.text(), response.headers.getSetCookie()], ["unpacked", ["a=1", "b=2"]]);
  assert.equal((await web("/empty")).body, null);
  assert.equal((await web("/gzip", { method: "HEAD" })).body, null);
});

test("it follows redirects as fetch does", async () => {
  const post = { method: "POST", body: "order" };
  const seeOther = await web("/303", post);
  assert.deepEqual([await seeOther.text(), seeOther.url, seeOther.redirected], ["GET undefined ", "http://web/echo", true]);
  assert.match(await (await web("/307", post)).text(), /^POST .* order$/);
  assert.equal((await web("/303", { redirect: "manual" })).status, 303);
  await assert.rejects(web("/303", { redirect: "error" }), TypeError);
  await assert.rejects(web("/loop"), ({ cause }) => cause.message === "too many redirects");
  await assert.rejects(web("/data"), TypeError);
});

test("a signal ends the wait for the header or the body, and closes the connection", async () => {
  for (const path of ["/silent", "/endless"]) {
    const stop = new AbortController();
    const arrived = once(server, "request");
    const call = web(path, { signal: stop.signal });
    const [, response] = await arrived;
    const closed = once(response, "close");
    const pending = path === "/silent" ? call : (await call).text();
    stop.abort(new Error("stopped"));
    await assert.rejects(pending, { message: "stopped" });
    await closed;
  }
});

test("a cancelled body closes its connection", async () => {
  const arrived = once(server, "request");
  const { body } = await web("/endless");
  const [, response] = await arrived;
  await Promise.all([once(response, "close"), body.cancel()]);
});

test("its errors have a cause", async () => {
  await assert.rejects(agent.fetcher("wbe")("/"), (error) => error instanceof TypeError && error.cause instanceof NoPeer);
  await assert.rejects(agent.fetcher("web", { timeout: 20 })("/silent"), (error) => error.cause.code === "ETIMEDOUT");
});

test("invalid options throw at once", () => {
  assert.throws(() => agent.fetcher("http://web/"), /name of a service/);
  assert.throws(() => agent.fetcher(), /name of a service/);
  assert.throws(() => agent.fetcher("web", { key: "anna" }), /must be a function/);
  assert.throws(() => agent.fetcher("web", { timeout: "2s" }), /milliseconds/);
  assert.throws(() => agent.fetcher("web", { retries: 2 }), /no option retries/);
});
