"""Causes each failure in the table of the manual's testing page."""

import threading

import pytest
from peerhq import Agent, LockLost, NoPeer, Unavailable
from shop import agent, send_digest


@pytest.mark.parametrize("attempt", range(3))
def test_job_runs_once_in_each_test(attempt):
    assert [send_digest(), send_digest()] == ["sent", "skipped"]


@pytest.fixture(scope="session")
def stub():
    agent.register("stub", 8001)
    with agent.lock("session") as lock:
        yield lock


@pytest.mark.parametrize("attempt", range(2))
def test_leftovers_are_removed_except_those_of_wider_fixtures(stub, attempt):
    assert stub.held and agent.instances("stub")
    assert not agent.instances("leftover")
    agent.register("leftover", 8002, id="leftover/1")
    agent.lock("dev-jobs of ours", wait=0, ttl=600).acquire()
    agent.lock("pool", wait=0, ttl=600, slots=2).acquire()
    agent.lock("pool", wait=0, ttl=600, slots=2).acquire()


def test_taken_lock():
    with agent.lock("digest", wait=0):
        assert send_digest() == "skipped"


def test_lost_lock(peer_dev):
    with pytest.raises(LockLost), agent.lock("report", ttl=600) as lock:
        peer_dev.lose("report")
        lock.lost.wait()


def test_another_leader():
    led = threading.Event()
    with agent.lock("outbox"):
        threading.Thread(target=agent.lead, args=["outbox", lambda _: led.set()]).start()
        assert not led.wait(0.2)
    assert led.wait(30)


def test_no_instance():
    with agent.announce("web", 8000):
        assert agent.next("web").port == 8000
    with pytest.raises(NoPeer):
        agent.next("web")


def test_no_agent():
    with pytest.raises(Unavailable):
        Agent("unix:///missing").next("web")
