// How long the package allows for a restart of the agent. See `peer help outages`.
"use strict";

/** How long calls wait for the agent. It takes up to 2 s to stop, systemd waits 1 s, and the rest is for starting. */
const AGENT_WINDOW = 5000;
/** How long after the program's start a lock without a time limit waits for an agent that has not started yet. */
const BOOT_WINDOW = 60_000;
/** How long a lookup that finds nothing is repeated. Instances are announced and checked again within a second. */
const NO_PEER_WINDOW = 1500;
/** How long a watch holds back a list with missing entries, because the new agent may not know all members yet. */
const CATCH_UP_WINDOW = 3000;
/** How long a release is retried even if the agent does not seem to be restarting. */
const RELEASE_WINDOW = 3000;

module.exports = { AGENT_WINDOW, BOOT_WINDOW, CATCH_UP_WINDOW, NO_PEER_WINDOW, RELEASE_WINDOW };
