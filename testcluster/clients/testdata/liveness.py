"""Checks selection and members. This host is a and runs web at ports 81 and 82. The host b has the tag role=db."""

import asyncio
import dataclasses
import json
import time
import unittest
import uuid

from peerhq import Agent, AsyncAgent, NoPeer

agent = Agent()


class Liveness(unittest.TestCase):
    def test_host_tags_select_members_and_instances(self):
        db = {"role": "db"}
        self.assertEqual({agent.next(host_tags=db).name for _ in range(4)}, {"b"})
        self.assertEqual([peer.name for peer in asyncio.run(AsyncAgent().pick(host_tags=db))], ["b"])
        self.assertRaises(NoPeer, agent.pick, "web", host_tags=db)
        self.assertRaisesRegex(ValueError, "host_tags=", agent.next, tags=["role=db"])
        self.assertRaisesRegex(TypeError, "must be a dict", agent.next, host_tags=["role=db"])

    def test_member_has_cause_since_and_is_self(self):
        a, b = agent.members()
        self.assertEqual((a.is_self, b.is_self, a.cause), (True, False, ""))
        self.assertAlmostEqual(a.since.timestamp(), time.time(), delta=600)
        self.assertEqual(dataclasses.replace(b, _since="2000-01-01T00:00:00Z"), b)
        self.assertEqual(json.loads(json.dumps(dataclasses.asdict(a)))["name"], a.name)

    def test_number_or_uuid_is_its_text(self):
        for key in [*range(8), *(uuid.UUID(int=i) for i in range(8))]:
            self.assertEqual(agent.next("web", key=key), agent.next("web", key=str(key)))
        self.assertEqual(len({agent.next("web", key=0) for _ in range(4)}), 1)

    def test_missing_key_takes_turns(self):
        for key in None, "":
            for policy in None, "by_key":
                self.assertEqual({agent.next("web", key=key, policy=policy).port for _ in range(4)}, {81, 82})

    def test_object_without_a_text_is_refused(self):
        for key in object(), lambda: 1, (1, object()):
            self.assertRaisesRegex(TypeError, "no text of its own", agent.next, "web", key=key)
        agent.next("web", key=str(object()))

    def test_report_reaches_the_agent(self):  # it runs last, and the Go test checks the result
        for peer in agent.pick("web"):
            agent.report(peer, ok=peer.port == 82, latency=0.001)


unittest.main()
