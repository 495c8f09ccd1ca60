"""Checks the contract of report. The agent must run the service web, and its pid is the argument."""

import asyncio
import dataclasses
import os
import pickle
import signal
import sys
import unittest

from peerhq import Agent, AsyncAgent, Peer

AGENT_PID = int(sys.argv.pop())
agent = Agent(timeout=600)


class Report(unittest.TestCase):
    def test_picked_peer_looks_like_any_other(self):
        picked = agent.next("web")
        plain = Peer(picked.name, picked.host, picked.port)
        self.assertEqual(picked, plain)
        for view in type, hash, repr, vars, dataclasses.asdict, pickle.dumps:
            self.assertEqual(view(picked), view(plain), view)

    def test_invalid_outcome_raises(self):
        peer = agent.next("web")
        self.assertRaisesRegex(TypeError, "True or False", agent.report, peer, ok=200)
        self.assertRaisesRegex(TypeError, "seconds", agent.report, peer, ok=True, latency="1s")
        self.assertRaisesRegex(ValueError, "0 or more", agent.report, peer, ok=True, latency=float("nan"))

    def test_other_objects_are_ignored(self):
        for other in dataclasses.replace(agent.next("web")), agent.instances("web")[0], None:
            self.assertIsNone(agent.report(other, ok=False))

    def test_missing_or_frozen_agent_raises_nothing(self):
        peer = agent.next("web")
        self.assertIsNone(Agent("unix:///no/such.sock").report(peer, ok=True))
        os.kill(AGENT_PID, signal.SIGSTOP)
        self.addCleanup(os.kill, AGENT_PID, signal.SIGCONT)
        self.assertIsNone(agent.report(peer, ok=True))
        self.assertIsNone(asyncio.run(AsyncAgent(timeout=600).report(peer, ok=True)))


unittest.main()
