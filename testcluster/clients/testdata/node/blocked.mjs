// Blocks the event loop for longer than a lock's ttl. The process fails if the lock is lost.

import { execFileSync } from "node:child_process";
import { Agent } from "@peerhq/client";

new Agent().lock("blocked", { ttl: 3000 }, () => execFileSync("sleep", ["4"]));
