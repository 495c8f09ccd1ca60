import { Agent, type Lock } from "@peerhq/client";

// A test's own lock needs no extend.
({ fence: BigInt(1), held: true, signal: new AbortController().signal }) satisfies Lock;

async function main(): Promise<void> {
  await using agent = new Agent();
  {
    await using announcement = await agent.announce("web", 8000, { expireAfter: 60_000, required: false });
    await using lock = await agent.acquire("report", { wait: 0, atLeast: 0, atMost: 60_000 });
    lock.extend();
    const [peer] = await agent.pick("web", { count: 2 });
    agent.fetcher("web", { hostTags: { role: "web" }, key: (request) => request.headers.get("x-user") }) satisfies typeof fetch;
    console.log(peer.port, lock.name, lock.held);
    // @ts-expect-error This compiles only if the types were not found.
    announcement satisfies string;
  }
  await agent.lead("report", { ttl: 60_000, atMost: 60_000 }, () => console.log("leading"));
  console.log((await agent.instances("web")).length, "instances");
}

void main();
