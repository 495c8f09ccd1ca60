// An application that creates its client at import time, and its tests for any runner.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { setTimeout: sleep } = require("node:timers/promises");
const { Agent, LockLost, LockTimeout, NoPeer, Unavailable } = require("@peerhq/client");

const agent = new Agent();
const sendDigest = () => agent.lock("digest", { wait: 0, atLeast: 600_000 }, () => "sent");

module.exports = ({ describe, test }) => {
  describe("the job", () => {
    for (const attempt of [1, 2]) {
      test(`runs once in test ${attempt}`, async () => {
        assert.equal(await sendDigest(), "sent");
        await assert.rejects(sendDigest, LockTimeout);
      });
    }
  });

  test("a taken lock", () => agent.lock("digest", { wait: 0 }, () => assert.rejects(sendDigest, LockTimeout)));

  test("a lost lock", async () => {
    const work = async (lock) => {
      execFileSync("peer", ["unlock", "--force", "report", "--addr", process.env.PEER_HTTP_ADDR], { env: process.env });
      await sleep(30_000, null, { signal: lock.signal });
    };
    await assert.rejects(agent.lock("report", { ttl: 600_000 }, work), LockLost);
  });

  test("no instance", () => assert.rejects(agent.next("web"), NoPeer));

  test("no agent", () => assert.rejects(new Agent({ address: "unix:///missing" }).next("web"), Unavailable));
};
