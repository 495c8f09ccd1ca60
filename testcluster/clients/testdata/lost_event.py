"""Tests of the `lost` event, and of how `lead` ends. They need a running agent."""

import asyncio
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

from peerhq import Agent, AsyncAgent, LockLost, PeerError, Unavailable, _campaign, _lease, _waiter

_campaign.FIRST_BACKOFF = 0
FAILURES = [ValueError(), PeerError("from another call", "bad-request"), LockLost(), asyncio.CancelledError()]


def before_release(observe):
    release = _lease.Lease.release

    async def observed(lease):
        observe()
        await release(lease)

    return patch.object(_lease.Lease, "release", observed)


def an_hour_later():
    return patch.object(_lease, "now", return_value=_lease.now() + 3600)


class Blocking(unittest.TestCase):
    def setUp(self):
        self.agent = Agent()
        self.addCleanup(self.agent.close)

    def test_lead_outlasts_failures_and_signals_before_each_release(self):
        locks = []
        seen = []

        def work(lock):
            locks.append(lock)
            if len(seen) < len(FAILURES):
                raise FAILURES[len(seen)]

        with before_release(lambda: seen.append(locks[-1].lost.is_set())), self.assertLogs("peerhq"):
            self.agent.lead("db", work)
        self.assertEqual(seen, [True] * (len(FAILURES) + 1))

    def test_leader_that_sets_lost_campaigns_again(self):
        terms = [lambda lock: lock.lost.set(), lambda _: None]
        self.agent.lead("db", lambda lock: terms.pop(0)(lock))
        self.assertEqual(terms, [])

    def test_exit_ends_lead(self):
        with self.assertRaises(SystemExit):
            self.agent.lead("db", sys.exit)

    def test_lead_refuses_a_coroutine(self):
        coroutine = asyncio.sleep(0)
        self.addCleanup(coroutine.close)
        with self.assertRaisesRegex(TypeError, "AsyncAgent"):
            self.agent.lead("db", lambda _: coroutine)

    def test_lead_refuses_a_generator(self):
        def rows(_):
            yield

        for work in (rows, lambda lock: rows(lock)):
            with self.assertRaisesRegex(TypeError, "generator"):
                self.agent.lead("db", work)

    def test_refused_thread_does_not_release_the_holder(self):
        lock = self.agent.lock("db").acquire()
        with ThreadPoolExecutor(1) as refused, ThreadPoolExecutor(1) as helper:
            self.assertIsInstance(refused.submit(lock.acquire).exception(), RuntimeError)
            refused.submit(lock.release).result()
            self.assertTrue(lock.held)
            helper.submit(lock.release).result()
            self.assertFalse(lock.held)

    def test_refused_holder_still_releases(self):
        lock = self.agent.lock("db").acquire()
        self.assertRaises(RuntimeError, lock.acquire)
        lock.release()
        self.assertFalse(lock.held)

    def test_old_program_does_not_wait_for_the_agent_to_start(self):
        with patch.object(_waiter, "STARTED", _lease.now() - 60), self.assertNoLogs("peerhq"):
            self.assertRaises(Unavailable, Agent("unix:///missing").lock("db").acquire)

    def test_every_question_notices_an_expiry(self):
        for is_lost in (lambda x: not x.held, lambda x: x.lost.is_set(), lambda x: x.lost.wait(0)):
            with self.assertRaises(LockLost), self.agent.lock("db", ttl=60) as lock:
                self.assertFalse(is_lost(lock))
                with an_hour_later():
                    self.assertTrue(is_lost(lock))

    def test_released_lock_is_never_lost(self):
        with self.assertRaises(ValueError), self.agent.lock("db", ttl=60) as lock:
            raise ValueError
        with an_hour_later():
            self.assertEqual((lock.held, lock.lost.is_set()), (False, False))


class Asyncio(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.agent = AsyncAgent()
        self.addAsyncCleanup(self.agent.close)

    async def test_lead_outlasts_failures_and_signals_before_each_release(self):
        followers = []
        seen = []

        async def follow(lock):
            await lock.lost.wait()
            return lock.held

        async def work(lock):
            followers.append(asyncio.create_task(follow(lock)))
            await asyncio.sleep(0)
            if len(seen) < len(FAILURES):
                raise FAILURES[len(seen)]

        with before_release(lambda: seen.append(followers[-1].done())), self.assertLogs("peerhq"):
            await self.agent.lead("db", work)
        self.assertEqual(seen, [True] * (len(FAILURES) + 1))
        self.assertNotIn(True, await asyncio.gather(*followers))

    async def test_lead_ends_if_a_watchdog_cancels_work_that_has_returned(self):
        watchdogs = []

        async def cancel_when_lost(lock, task):
            await lock.lost.wait()
            task.cancel()

        async def work(lock):
            watchdogs.append(asyncio.create_task(cancel_when_lost(lock, asyncio.current_task())))

        await asyncio.wait_for(self.agent.lead("db", work), 20)
        self.assertEqual(len(watchdogs), 1)
        async with self.agent.lock("db", wait=0) as lock:
            self.assertTrue(lock.held)

    async def test_lead_refuses_a_generator(self):
        async def rows(_):
            yield

        with self.assertRaisesRegex(TypeError, "generator"):
            await asyncio.wait_for(self.agent.lead("db", rows), 20)

    async def test_refused_task_does_not_release_the_holder(self):
        async def intrude(lock):
            try:
                await lock.acquire()
            finally:
                await lock.release()

        async with self.agent.lock("db") as lock:
            with self.assertRaises(RuntimeError):
                await asyncio.create_task(intrude(lock))
            self.assertTrue(lock.held)

    async def test_is_set_notices_an_expiry(self):
        with self.assertRaises(LockLost):
            async with self.agent.lock("db", ttl=60) as lock:
                self.assertFalse(lock.lost.is_set())
                with an_hour_later():
                    self.assertTrue(lock.lost.is_set())

    async def test_wait_notices_an_expiry_without_suspending(self):
        with self.assertRaises(LockLost):
            async with self.agent.lock("db", ttl=60) as lock:
                with an_hour_later(), self.assertRaises(StopIteration):
                    lock.lost.wait().send(None)


unittest.main()
