// Asks for thousands of locks in one turn of the event loop.

import assert from "node:assert/strict";
import { Agent } from "@peerhq/client";

const agent = new Agent();
const names = Array.from({ length: 5000 }, (_, i) => `order/${i}`);
await Promise.all(names.map((name) => agent.lock(name, (lock) => assert.ok(lock.held))));

// Holding them all at the default ttl would need 1,000 renewals per second, and so an idle machine.
const locks = await Promise.all(names.map((name) => agent.acquire(name, { ttl: 600_000 })));
assert.equal(locks.filter((lock) => !lock.held).length, 0);
await Promise.all(locks.map((lock) => lock.release()));
