// Applies each line of input to one Memory, and prints "done" and the result. See ../adapter_outage_test.go.

import { createInterface } from "node:readline";
import { Memory } from "../../../agent/api/node/lib/memory.js";

let memory = new Memory();
const peer = (name) => ({ name, address: `${name}:80` });

const commands = {
  reset() {
    memory = new Memory();
  },
  answer: (at, ...names) => memory.recordAnswer(names.map(peer), at),
  failed: (at, name) => memory.recordOutcome(peer(name), 0, false, at),
  responded: (at, status, name) => memory.recordOutcome(peer(name), Number(status), true, at),
  absent: (at) => memory.recordAbsence(at),
  ask: (at) => memory.claimQuestion(at),
  ready: (at) => memory.isReady(at),
  recall: (at) => memory.recall(at).map(({ name }) => name).join(" "),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [seconds, command, ...words] = line.split(" ");
  console.log("done", commands[command](seconds * 1000, ...words) ?? "");
}
