// Uses every released name of @peerhq/client with its released type. It is type-checked, and never run.
// Options are written as literals, because only there does tsc reject one that no longer exists.

import { Agent, LockLost, LockTimeout, NoPeer, PeerError, Unavailable } from "@peerhq/client";
import type * as types from "@peerhq/client";

declare const text: string;
declare const count: number;
declare const flag: boolean;
declare const tags: string[];
declare const meta: Record<string, string>;
declare const check: Record<string, unknown>;
declare const signal: AbortSignal;

// v0.6.0

const agent = new Agent();
new Agent({ tls: {} });
new Agent({ address: text, token: text, tls: { ca: text, cert: text, key: text }, timeout: count } satisfies types.AgentOptions);

agent.status() satisfies Promise<types.Status>;
agent.members() satisfies Promise<types.Member[]>;
agent.instances(text) satisfies Promise<types.Instance[]>;
agent.watchMembers() satisfies AsyncGenerator<types.Member[], void>;
agent.watchMembers({ signal } satisfies types.Abortable);
agent.watchInstances(text) satisfies AsyncGenerator<types.Instance[], void>;
agent.watchInstances(text, { signal });

agent.next() satisfies Promise<types.Peer>;
agent.next(text, { tags, policy: text, key: text } satisfies types.NextOptions) satisfies Promise<types.Peer>;
agent.register(text, count) satisfies Promise<void>;
agent.register(text, count, { id: text, host: text, tags, meta, check } satisfies types.RegisterOptions);
agent.deregister(text) satisfies Promise<void>;

declare const thenable: PromiseLike<number>;
const work: types.Work<number> = () => thenable;
agent.lock(text, (lock) => lock) satisfies Promise<types.Lock>;
agent.lock<number>(text, {}, work) satisfies Promise<number>;
agent.lock(text, { wait: count, ttl: count, slots: count, shared: flag, signal } satisfies types.LockOptions, work);

({}) satisfies types.AgentOptions & types.Abortable & types.NextOptions & types.RegisterOptions & types.LockOptions;

// Results may gain fields, but must keep these.
type Peer = { name: string; host: string; port: number; address: string };
type State = "alive" | "suspect" | "failed" | "left" | "unseen";
type Results = {
  peer: Peer;
  instance: Peer & { id: string; tags: string[]; meta: Record<string, string> };
  member: Peer & { state: State; eligible: boolean; tags: Record<string, string> };
  status: { verdict: { ok: boolean; text: string; reasons: string[] }; [key: string]: unknown };
  lock: { fence: bigint; held: boolean; signal: AbortSignal };
};
declare const results: { peer: types.Peer; instance: types.Instance; member: types.Member; status: types.Status; lock: types.Lock };
results satisfies Results;

for (const ErrorClass of [PeerError, Unavailable, NoPeer, LockTimeout, LockLost]) {
  new ErrorClass(text, text, text) satisfies PeerError & Error & { type: string; fix: string };
}

// v0.7.0

agent.close() satisfies Promise<void>;
agent[Symbol.asyncDispose]() satisfies Promise<void>;
agent.status({ signal });
agent.members({ signal });
agent.instances(text, { signal });
agent.next(text, { signal });
agent.register(text, count, { expireAfter: count, signal });
agent.deregister(text, { signal });

agent.pick() satisfies Promise<types.Peer[]>;
agent.pick(text, { count, tags, policy: text, key: text, signal } satisfies types.PickOptions);
agent.announce(text, count) satisfies Promise<types.Announcement>;
agent.announce(text, count, { id: text, host: text, tags, meta, check, expireAfter: count, signal });

agent.lock(text, { atLeast: count }, work);
agent.acquire(text) satisfies Promise<types.AcquiredLock>;
agent.acquire(text, { wait: count, ttl: count, slots: count, shared: flag, atLeast: count, signal });
agent.lead(text, work) satisfies Promise<void>;
agent.lead(text, { ttl: count, signal } satisfies types.LeadOptions, work) satisfies Promise<void>;

type Disposes = { [Symbol.asyncDispose](): Promise<void> };
declare const announcement: types.Announcement;
declare const acquired: types.AcquiredLock;
announcement satisfies Disposes & { close(): Promise<void> };
acquired satisfies Disposes & types.Lock & { name: string; release(): Promise<void> };
new PeerError();
new PeerError(text, text, text, { cause: text });

// v0.8.0

agent.announce(text, count, { required: flag }) satisfies Promise<types.Announcement>;

// v0.9.0

agent.report(await agent.next(), { ok: flag }) satisfies Promise<void>;
agent.report(await agent.next(), { ok: flag, latency: count });
({ atMost: count }) satisfies types.LockOptions;
({ atMost: count }) satisfies types.LeadOptions;
acquired.extend();
