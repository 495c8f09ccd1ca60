// Checks the contract of report. The agent must run the service web, and its pid is the argument.

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { inspect } from "node:util";
import { Agent } from "../../../agent/api/node/index.js";

const agent = new Agent({ timeout: 600_000 });
const peer = await agent.next("web");

const plain = { name: peer.name, host: peer.host, port: peer.port, address: peer.address };
assert.deepEqual(peer, plain);
for (const view of [JSON.stringify, inspect]) assert.equal(view(peer), view(plain));

assert.throws(() => agent.report(peer), /ok: true/);
assert.throws(() => agent.report(peer, { ok: true, latency: -1 }), /0 or more/);
assert.throws(() => agent.report(peer, { ok: true, took: 1 }), /no option took/);

for (const other of [plain, { ...peer }, undefined]) await agent.report(other, { ok: false });
await new Agent({ address: "unix:///no/such.sock" }).report(peer, { ok: true });

let connections = 0;
subscribe("net.client.socket", () => connections++);
process.kill(+process.argv[2], "SIGSTOP");
await Promise.all(Array.from({ length: 1000 }, () => agent.report(peer, { ok: true })));
process.kill(+process.argv[2], "SIGCONT");
assert(connections > 0 && connections <= 32, `1,000 reports opened ${connections} connections, want 1 to 32`);
