// Tests the manual's orders.cjs against a real agent.
/* global test, expect */
const { Agent } = require("@peerhq/client");
const { charge } = require("./orders.cjs");

test("an order is charged only while it is not locked", async () => {
  expect(await new Agent().lock("order/7", () => charge(7))).toBe("busy");
  expect(await charge(7)).toMatch(/^charged/);
}, 30_000);
