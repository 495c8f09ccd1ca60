"""How long the package allows for a restart of the agent, in seconds. See `peer help outages`."""

AGENT_WINDOW = 5.0
"""How long calls wait for the agent. It takes up to 2 s to stop, systemd waits 1 s, and the rest is for starting."""

BOOT_WINDOW = 60.0
"""How long after the program's start a lock without a time limit waits for an agent that has not started yet."""

NO_PEER_WINDOW = 1.5
"""How long a lookup that finds nothing is repeated. Instances are announced and checked again within a second."""

CATCH_UP_WINDOW = 3.0
"""How long a watch holds back a list with missing entries, because the new agent may not know all members yet."""

RELEASE_WINDOW = 3.0
"""How long a release is retried even if the agent does not seem to be restarting."""
