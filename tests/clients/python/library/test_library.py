"""Tests the Python library against fake nodes, for the orders of events that a real cluster cannot be made to show."""

import ast
import base64
import copy
import importlib.metadata
import inspect
import json
import logging
import os
import pickle
import queue
import sys
import tempfile
import threading
import time
import tomllib
import traceback
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from time import clock_gettime
from unittest import mock

import conclave_secrets as conclave
import fake_node
from conclave_secrets import AccessKey, Certificate, Client, WebIdentity, messages
from conclave_secrets._hedge_budget import MAX_HEDGES
from fake_node import ARN, DENIED, EXPIRED, MISSING, THROTTLED, TIMEOUT, UNAVAILABLE, FakeNode, issue, until

KEY = AccessKey("AKIA1", "key-secret", "key-token")
CONCURRENT_READS = 2 * MAX_HEDGES + 2
ROOT = Path(__file__).parents[4]
SAMPLES = json.loads((ROOT / "proto/clients/go/testdata/input_samples.json").read_text())


def outcome(cached):
    """Returns the current version, or the class of the error."""
    try:
        return cached.current().version_id
    except conclave.Error as error:
        return type(error)


class Fixture(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ca = self.file("ca.pem", fake_node.CERTIFICATE)
        self.node = self.start_node()
        # Without polling, every read has a cause that the test controls.
        self.set("_entry.POLL_INTERVAL", 3600)
        self.set("_watch.IDLE_TIMEOUT", 3600)
        self.set("_watch._REPORT_INTERVAL", 3600)
        self.set("_rotation_gap.POLL_INTERVAL", 0)
        self.set("_failover._HEDGE_DELAY", 3600)
        self.set("_cached._MIN_REFRESH_INTERVAL", 0)
        self.logs = []
        handler = logging.Handler()
        handler.emit = lambda record: self.logs.append(handler.format(record))
        self.enterContext(mock.patch.object(logging.getLogger("conclave_secrets"), "handlers", [handler]))

    def set(self, constant, value):
        self.enterContext(mock.patch(f"conclave_secrets.{constant}", value))

    def advance_clock(self, module, seconds):
        self.set(f"{module}.time", mock.Mock(wraps=time, monotonic=lambda: time.monotonic() + seconds))

    def suspend(self, seconds):
        """Moves only the clock that keeps running during a suspension."""

        def read(clock):
            return clock_gettime(clock) + (seconds if clock == time.CLOCK_BOOTTIME else 0)

        self.enterContext(mock.patch("time.clock_gettime", read))

    def file(self, name, content):
        (self.directory / name).write_bytes(content)
        return self.directory / name

    def start_node(self, **options):
        node = FakeNode(**options)
        self.addCleanup(node.stop)
        return node

    def client(self, *nodes, credentials=KEY):
        """Returns a client that starts with the first node."""
        addresses = [node.address for node in nodes or [self.node]]
        with mock.patch("random.randrange", return_value=0):
            return self.enterContext(Client(addresses, ca_file=self.ca, credentials=credentials))

    def follow(self, client=None, **options):
        """Returns a cached value and its stream, which has sent the initial state."""
        cached = (client or self.client()).cached("db", **options)
        watch = self.node.next_watch()
        watch.changed("1", history=b"first")
        watch.send("synced")
        return cached, watch

    def change(self, watch, version, **fields):
        self.node.version = version
        watch.changed(version, **fields)

    def hold_reads(self):
        """Blocks each later read. Returns a function that waits for the next one and returns its release function."""
        held = queue.Queue()

        def hold(metadata):
            released = threading.Event()
            held.put(released.set)
            self.addCleanup(released.set)
            released.wait(TIMEOUT)

        self.node.on_read = hold
        return lambda: held.get(timeout=TIMEOUT)

    def drain(self, watch):
        """Ends a stream, and returns the next one. By then, the client has handled every earlier event."""
        watch.fail(UNAVAILABLE)
        return self.node.next_watch()


class Reads(Fixture):
    def test_rejection_is_not_retried_and_names_the_request(self):
        self.node.reject(MISSING)
        for read in self.client().get, self.client().cached:
            with self.assertRaises(conclave.NotFoundError) as raised:
                read("db")
            error = pickle.loads(pickle.dumps(raised.exception))
            self.assertEqual((error.code, error.request_id), ("ResourceNotFoundException", "id-1"))
            self.assertEqual(str(error), "ResourceNotFoundException: rejected (request id-1)")
        self.assertEqual(len(self.node.reads), 2)

    def test_read_moves_on_and_stays(self):
        throttling, healthy = self.start_node(), self.start_node()
        self.node.reject(UNAVAILABLE)
        throttling.reject(THROTTLED)
        client = self.client(self.node, throttling, healthy)
        self.assertEqual([client.get("db").string for _ in range(3)], ["value-1"] * 3)
        self.assertEqual([len(node.reads) for node in (self.node, throttling, healthy)], [1, 1, 3])

    def read_concurrently(self, client):
        """Starts more reads than the budget has hedges. Returns a function that waits until they have succeeded."""
        pool = self.enterContext(ThreadPoolExecutor(CONCURRENT_READS))
        reads = [pool.submit(client.get, "db", timeout=TIMEOUT) for _ in range(CONCURRENT_READS)]
        return lambda: [read.result(TIMEOUT) for read in reads]

    def test_all_reads_and_the_watch_leave_a_hung_node(self):
        healthy = self.start_node()
        client = self.client(self.node, healthy)
        self.follow(client)
        self.set("_failover._HEDGE_DELAY", 2)
        self.hold_reads()
        self.read_concurrently(client)()
        self.assertEqual(len(healthy.reads), CONCURRENT_READS)
        self.assertEqual(healthy.next_watch().request.secret_ids, ["db"])

    def test_stall_fails_no_read_and_costs_one_budget(self):
        self.set("_failover._HEDGE_DELAY", 0.2)
        other = self.start_node()
        next_read = self.hold_reads()
        other.on_read = self.node.on_read
        client = self.client(self.node, other)
        wait = self.read_concurrently(client)
        releases = [next_read() for _ in range(CONCURRENT_READS + MAX_HEDGES)]
        until(lambda: len(client._cluster.nodes.hedge_budget._requests) == CONCURRENT_READS - MAX_HEDGES)
        self.assertEqual(len(self.node.reads + other.reads), CONCURRENT_READS + MAX_HEDGES)
        self.node.reject(None)
        other.reject(None)
        for release in releases:
            release()
        wait()

    def test_slow_attempt_stays_open_beside_its_hedge(self):
        self.set("_failover._HEDGE_DELAY", 0.2)
        other = self.start_node()
        other.version = "2"
        next_hedge = self.hold_reads()
        other.on_read = self.node.on_read
        next_read = self.hold_reads()
        read = self.enterContext(ThreadPoolExecutor()).submit(self.client(self.node, other).get, "db", timeout=TIMEOUT)
        release = next_read()
        next_hedge()
        release()
        self.assertEqual(read.result(TIMEOUT).version_id, "1")

    def test_outage_does_not_cost_a_handshake_for_each_attempt(self):
        self.set("_nodes._TRUST_CHECK_INTERVAL", 3600)
        client = self.client()
        self.node.stop()
        with mock.patch.object(client._cluster.nodes._tls, "is_trusted_by", return_value=None) as check:
            for _ in range(3):
                self.assertRaises(conclave.UnavailableError, client.secrets.ListSecrets, messages.ListSecretsRequest())
        self.assertEqual(check.call_count, 1)

    def test_failover_needs_no_budget(self):
        self.set("_hedge_budget.MAX_HEDGES", 0)
        self.node.reject(UNAVAILABLE)
        self.assertEqual(self.client(self.node, self.start_node()).get("db").string, "value-1")

    def test_only_a_new_client_keeps_waiting_for_a_slot(self):
        self.set("_call_limit._READ_WAIT", 0)
        self.set("_call_limit._LIFETIME", 3600)
        client = self.client()
        limit = client._cluster.nodes.call_limit
        limit.enter(False, 0)
        limit.record_throttling()
        too_old = mock.patch("conclave_secrets._call_limit._STARTUP_PERIOD", 0)
        with too_old, self.assertRaises(conclave.UnavailableError) as raised:
            client.get("db")
        self.assertEqual((raised.exception.code, self.node.reads), ("ThrottlingException", []))

        wait = self.read_concurrently(client)
        limit.leave()
        wait()

    def test_limit_follows_throttling_and_successes_until_it_expires(self):
        limit = self.client()._cluster.nodes.call_limit

        def slots(while_full=lambda: None):
            count = sum(limit.enter(False, 0) for _ in range(100))
            while_full()
            for _ in range(count):
                limit.leave()
            return count

        self.assertEqual(slots(limit.record_throttling), 100)
        self.assertEqual(slots(lambda: [limit.record_throttling() for _ in range(200)]), 99)
        self.assertEqual(slots(lambda: [limit.record_success() for _ in range(20)]), 1)
        self.assertEqual(slots(), 3)
        self.advance_clock("_call_limit", 30)
        self.assertEqual(slots(), 100)

    def test_stub_does_not_retry(self):
        other = self.start_node()
        client = self.client(self.node, other)
        for expected in [1, 0], [1, 1]:
            with self.assertRaises(conclave.UnavailableError) as raised:
                client.secrets.PutSecretValue(messages.PutSecretValueRequest(secret_id="db", secret_string="new"))
            self.assertEqual((raised.exception.code, raised.exception.outcome_unknown), ("ServiceUnavailable", False))
            self.assertEqual([len(self.node.writes), len(other.writes)], expected)
        self.node.stop()
        with self.assertRaises(conclave.UnavailableError) as raised:
            client.secrets.PutSecretValue(messages.PutSecretValueRequest(secret_id="db", secret_string="new"))
        self.assertTrue(raised.exception.outcome_unknown)

    def test_stub_streams(self):
        stream = self.client().secrets.WatchSecrets(messages.WatchSecretsRequest(secret_ids=["db"]))
        first = self.enterContext(ThreadPoolExecutor()).submit(next, stream)
        watch = self.node.next_watch()
        watch.changed("1")
        watch.fail(DENIED)
        self.assertEqual(first.result(TIMEOUT).changed.current_version_id, "1")
        self.assertRaises(conclave.AccessDeniedError, next, stream)

    def test_close_stops_all_threads(self):
        client = self.client()
        cached, _ = self.follow(client, on_change=print)
        client.close()
        until(lambda: not any(thread.name.startswith("conclave-") for thread in threading.enumerate()))
        for call in cached.current, cached.refresh, lambda: client.get("db"), lambda: client.cached("db"):
            self.assertRaisesRegex(conclave.Error, "closed", call)


class Cache(Fixture):
    def test_late_read_does_not_hide_a_change(self):
        cached, watch = self.follow()
        next_read = self.hold_reads()
        self.change(watch, "2")
        release = next_read()
        # A rollback to the cached version overtakes the read.
        self.change(watch, "1")
        self.drain(watch)
        self.assertEqual(outcome(cached), "1")
        release()
        next_read()()
        until(lambda: outcome(cached) == "1")

    def test_late_refresh_does_not_replace_a_newer_value(self):
        cached, watch = self.follow()
        next_read = self.hold_reads()
        refresh = self.enterContext(ThreadPoolExecutor()).submit(cached.refresh)
        release = next_read()
        self.node.reject(None)
        self.change(watch, "2")
        self.drain(watch)
        release()
        refresh.result(TIMEOUT)
        until(lambda: outcome(cached) == "2")

    def test_late_read_does_not_undo_a_denial(self):
        cached, watch = self.follow()
        next_read = self.hold_reads()
        self.change(watch, "2")
        release = next_read()
        watch.changed("2", value_refused=True)
        until(lambda: outcome(cached) is conclave.AccessDeniedError)
        release()
        release = next_read()
        self.assertIs(outcome(cached), conclave.AccessDeniedError)
        release()
        until(lambda: outcome(cached) == "2")

    def test_stream_resumes_after_its_last_message(self):
        _, watch = self.follow()
        watch.send("progress", index=7)
        request = self.drain(watch).request
        self.assertEqual((request.after_index, request.history), (7, b"first"))
        self.assertEqual(len(self.node.reads), 1)

    def test_reset_drops_a_secret_that_is_not_reported(self):
        cached, watch = self.follow()
        self.node.reject(MISSING)
        watch.send("reset", history=b"second")
        watch.send("synced", index=3)
        until(lambda: outcome(cached) is conclave.NotFoundError)
        request = self.drain(watch).request
        self.assertEqual((request.after_index, request.history), (3, b"second"))

    def test_interrupted_reset_starts_over(self):
        _, watch = self.follow()
        watch.send("reset", history=b"second")
        expected = fake_node.pb.WatchSecretsRequest(secret_ids=["db"], held_versions={ARN: "1"})
        self.assertEqual(self.drain(watch).request, expected)

    def test_silent_node_is_abandoned(self):
        self.set("_watch.IDLE_TIMEOUT", 0.2)
        other = self.start_node()
        self.client(self.node, other).cached("db")
        self.assertEqual(other.next_watch().request.secret_ids, ["db"])

    def test_access_returns_after_gone(self):
        versions = []
        cached, watch = self.follow(on_change=lambda secret: versions.append(secret.version_id))
        self.node.reject(DENIED)
        watch.send("gone", arn=ARN, name="db")
        until(lambda: outcome(cached) is conclave.AccessDeniedError)
        self.node.reject(None)
        self.change(watch, "2")
        until(lambda: versions == ["2"] and outcome(cached) == "2")

    def test_rejected_credential_drops_the_value(self):
        cached, watch = self.follow()
        self.node.reject(EXPIRED)
        watch.fail(EXPIRED)
        until(lambda: outcome(cached) is conclave.UnauthenticatedError)
        self.node.reject(None)
        watch = self.node.next_watch()
        self.assertFalse(watch.request.HasField("after_index"))
        watch.changed("1")
        until(lambda: outcome(cached) == "1")

    def test_unwatchable_secret_is_polled(self):
        self.set("_entry.POLL_INTERVAL", 0.05)
        cached = self.client().cached("db")
        self.node.next_watch().send("synced")
        until(lambda: any("cannot watch db" in line and "not permitted" in line for line in self.logs))
        for self.node.version in "23":
            until(lambda: outcome(cached) == self.node.version)

    def test_value_expires_without_confirmation(self):
        cached, watch = self.follow(max_stale=1000)
        watch = self.drain(watch)
        self.suspend(500)
        self.assertEqual(outcome(cached), "1")
        self.suspend(1001)
        self.assertIs(outcome(cached), conclave.StaleError)
        watch.send("progress")
        until(lambda: outcome(cached) == "1")

    def test_progress_does_not_confirm_an_outdated_value(self):
        cached, watch = self.follow(max_stale=1000)
        watch = self.drain(watch)
        self.suspend(1001)
        self.node.reject(UNAVAILABLE)
        self.change(watch, "2")
        watch.send("progress")
        self.drain(watch)
        self.assertIs(outcome(cached), conclave.StaleError)

    def test_value_is_read_again_after_a_long_suspension(self):
        cached, watch = self.follow(max_stale=1000)
        self.drain(watch)
        next_read = self.hold_reads()
        self.suspend(10_000)
        self.assertIs(outcome(cached), conclave.StaleError)
        next_read()()
        until(lambda: outcome(cached) == "1")

    def test_stepped_clock_does_not_expire_the_value(self):
        cached, watch = self.follow(max_stale=1000)
        self.drain(watch)
        with mock.patch("time.time", return_value=time.time() + 10_000):
            self.assertEqual(outcome(cached), "1")

    def test_same_name_in_another_account_is_ignored(self):
        cached, watch = self.follow()
        self.hold_reads()
        other = {"arn": ARN.replace("111122223333", "444455556666"), "name": "db"}
        watch.send("changed", secret=other, current_version_id="9", value_refused=True)
        self.drain(watch)
        self.assertEqual(outcome(cached), "1")

    def test_recreated_secret_is_followed(self):
        cached, watch = self.follow()
        self.node.version = "2"
        watch.send("changed", secret={"arn": ARN.replace("AbCdEf", "GhIjKl"), "name": "db"}, current_version_id="2")
        until(lambda: outcome(cached) == "2")

    def test_inherited_value_expires_early(self):
        cached, watch = self.follow()
        watch = self.drain(watch)
        self.set("_entry.os", mock.Mock(getpid=lambda: os.getpid() + 1))
        self.suspend(91)
        self.assertIs(outcome(cached), conclave.StaleError)
        watch.send("progress")
        until(lambda: outcome(cached) == "1")

    def test_refresh_waits_for_its_interval(self):
        cached, _ = self.follow()
        self.set("_cached._MIN_REFRESH_INTERVAL", 1000)
        clock = mock.Mock()
        self.set("_entry.time", clock)
        self.node.version = "2"
        self.assertEqual(cached.refresh().version_id, "2")
        self.assertGreater(clock.sleep.call_args.args[0], 500)

    def test_secrets_share_one_stream(self):
        client = self.client()
        self.follow(client)
        client.cached("db")
        client.cached(ARN[:-7])
        self.assertEqual(self.node.next_watch().request.secret_ids, ["db", ARN[:-7]])
        self.assertEqual(len(self.node.reads), 2)

    def test_slow_callback_does_not_stall_the_cache(self):
        versions, released = [], threading.Event()
        cached, watch = self.follow(on_change=lambda secret: (versions.append(secret.version_id), released.wait()))
        for version in "234":
            self.change(watch, version)
            until(lambda: versions == ["2"] and outcome(cached) == self.node.version)
        released.set()
        until(lambda: versions == ["2", "4"])

    def test_failed_callback_is_retried_and_leaks_nothing(self):
        versions = []

        def connect(secret):
            versions.append(secret.version_id)
            if len(versions) == 1:
                raise ValueError(secret.string)

        _, watch = self.follow(on_change=connect)
        self.change(watch, "2")
        until(lambda: versions == ["2", "2"])
        self.assertIn("on_change for db raised ValueError", "".join(self.logs))
        self.assertNotIn("value-2", "".join(self.logs))


class Consumers(Fixture):
    def test_user_agent_names_the_instance_until_a_fork(self):
        client = self.client()
        self.follow(client)
        client.get("db")
        client._cluster.nodes.before_fork()
        client._cluster.nodes.after_fork_in_parent()
        client._cluster.nodes._reset()
        client.get("db")
        followed, plain, forked = self.node.reads
        self.assertRegex(followed["user-agent"], rf" instance/[\w.-]+:{os.getpid()}:[0-9a-f]{{16}} ")
        self.assertEqual(followed["x-user-agent"], "watching")
        self.assertEqual(plain["user-agent"], followed["user-agent"])
        self.assertNotIn("x-user-agent", plain)
        self.assertNotEqual(forked["user-agent"], plain["user-agent"])

    def test_refused_watch_causes_a_plain_read(self):
        for refuse in lambda watch: watch.fail(DENIED), lambda watch: watch.send("synced"):
            node = self.start_node()
            self.client(node).cached("db")
            refuse(node.next_watch())
            until(lambda reads=node.reads: len(reads) == 2)
            self.assertNotIn("x-user-agent", node.reads[1])

    def test_expired_session_causes_no_plain_read(self):
        _, watch = self.follow()
        watch.fail(EXPIRED)
        until(lambda: len(self.node.reads) == 2)
        self.assertIn("x-user-agent", self.node.reads[1])

    def test_report_resumes_the_stream_without_a_read(self):
        self.set("_watch._REPORT_INTERVAL", 0.2)
        _, watch = self.follow()
        self.assertEqual(watch.request.held_versions, {ARN: "1"})
        self.change(watch, "2", index=5)
        watch = self.node.next_watch()
        self.assertEqual(watch.request.held_versions, {ARN: "2"})
        self.assertEqual(watch.request.after_index, 5)

        watch.send("reset")
        watch.changed("2")
        watch.send("synced")
        self.assertEqual(self.drain(watch).request.held_versions, {ARN: "2"})
        self.assertEqual(len(self.node.reads), 2)

    def test_version_is_reported_once_every_callback_has_applied_it(self):
        self.set("_watch._REPORT_INTERVAL", 0)
        calls = []
        is_fixed = threading.Event()

        def connect(secret):
            calls.append("failing")
            if not is_fixed.is_set():
                raise ValueError

        client = self.client()
        _, watch = self.follow(client, on_change=lambda secret: calls.append("working"))
        client.cached("db", on_change=connect)
        self.change(watch, "2")
        until(lambda: "working" in calls and calls.count("failing") > 1)
        self.assertEqual(self.drain(watch).request.held_versions, {ARN: "1"})
        is_fixed.set()
        self.assertEqual(self.node.next_watch().request.held_versions, {ARN: "2"})


class Rotation(Fixture):
    def accepted(self, cached):
        return [secret.version_id for secret in cached.accepted()]

    def script(self, *states):
        """Gives the node the next of these versions, pending versions and steps for each read."""
        states = list(states)

        def advance(metadata):
            if states:
                self.node.version, pending, self.node.step = states.pop(0)
                self.node.labels = {"AWSPENDING": pending}

        advance(None)
        self.node.on_read = advance
        self.node.reads.clear()

    def test_refresh_crosses_the_gap_in_any_order_of_events(self):
        cached, _ = self.follow()
        tested = ("1", "2", "testSecret")
        for case, states, expected in [
            ("not set yet", [("1", "2", "createSecret")], "1"),
            ("set", [("1", "2", "setSecret"), ("1", "2", "setSecret"), tested, tested], "2"),
            ("rolled back", [tested, ("1", "2", None), ("1", None, None)], "1"),
            ("denied", [tested, ("1", None, "testSecret"), tested], "1"),
            ("finished", [tested, ("2", None, None), ("2", None, None)], "2"),
        ]:
            with self.subTest(case):
                self.script(*states)
                self.assertEqual(cached.refresh().version_id, expected)
                self.assertEqual(len(self.node.reads), len(states))

    def test_pending_version_is_accepted_but_not_current(self):
        cached, _ = self.follow()
        self.script(("1", "2", "finishSecret"))
        cached.refresh()
        self.assertEqual(outcome(cached), "1")
        self.assertEqual(self.accepted(cached), ["1", "2"])
        self.suspend(61)
        self.assertEqual(self.accepted(cached), ["1"])

    def test_refresh_gives_up_on_a_step_that_hangs(self):
        self.set("_rotation_gap._POLL_TIMEOUT", 0.1)
        cached, _ = self.follow()
        self.script(("1", "2", "setSecret"))
        self.assertEqual(cached.refresh().version_id, "1")

    def test_refresh_does_not_join_an_earlier_read(self):
        cached, _ = self.follow()
        pool = self.enterContext(ThreadPoolExecutor())
        next_read = self.hold_reads()
        earlier = pool.submit(cached.refresh)
        release = next_read()
        self.script(("1", "2", "testSecret"))
        later = pool.submit(cached.refresh)
        release()
        earlier.result(TIMEOUT)
        self.assertEqual(later.result(TIMEOUT).version_id, "2")

    def test_previous_version_is_accepted_until_it_is_retired(self):
        cached, watch = self.follow()
        self.node.labels = {"AWSPREVIOUS": "1"}
        self.change(watch, "2", previous="1")
        until(lambda: outcome(cached) == "2")
        self.assertEqual([read["label"] for read in self.node.reads], ["", ""])
        self.assertEqual(self.accepted(cached), ["2", "1"])
        reads = len(self.node.reads)
        self.assertEqual(self.accepted(cached), ["2", "1"])
        self.assertEqual(len(self.node.reads), reads)

        # The watch has skipped a version.
        self.node.labels = {"AWSPREVIOUS": "3"}
        self.change(watch, "4", previous="3")
        until(lambda: self.accepted(cached) == ["4", "3"])
        self.node.labels = {"AWSPREVIOUS": "4"}
        watch.changed("4", previous="4")
        until(lambda: self.accepted(cached) == ["4"])


class Credentials(Fixture):
    def web_identity_client(self):
        return self.client(credentials=WebIdentity("arn:aws:iam::111122223333:role/app", self.file("token", b"one\n")))

    def session_of_read(self, client):
        client.get("db")
        return self.node.reads[-1]["x-amz-security-token"]

    def test_session_is_renewed_by_half_its_lifetime(self):
        client = self.web_identity_client()
        self.assertEqual(self.session_of_read(client), "session-1")
        self.file("token", b"two")
        for module in "_cluster", "_failover", "_session":
            self.advance_clock(module, 1200)
        self.assertEqual(self.session_of_read(client), "session-1")
        for module in "_cluster", "_failover", "_session":
            self.advance_clock(module, 1801)
        self.assertEqual(self.session_of_read(client), "session-2")
        self.assertEqual(self.node.tokens, ["one", "two"])

    def test_watch_renews_its_session_at_a_random_time(self):
        with mock.patch("random.uniform", min):
            _, watch = self.follow(self.web_identity_client())
        for module in "_failover", "_session":
            self.advance_clock(module, 1351)
        until(lambda: watch.send("progress") or not self.node.watches.empty())
        self.assertTrue(self.node.next_watch().request.HasField("after_index"))
        self.assertEqual((len(self.node.tokens), len(self.node.reads)), (2, 1))

    def test_failed_renewal_keeps_the_session_until_it_is_rejected(self):
        client = self.web_identity_client()
        client.get("db")
        (self.directory / "token").unlink()
        self.advance_clock("_session", 1801)
        self.assertEqual(self.session_of_read(client), "session-1")
        self.node.reject(EXPIRED)
        self.assertRaisesRegex(conclave.UnauthenticatedError, "cannot read the web identity token", client.get, "db")

    def test_expired_session_is_replaced_once(self):
        client = self.web_identity_client()

        def expire_first(metadata):
            if metadata["x-amz-security-token"] == "session-1":
                raise EXPIRED

        self.node.on_read = expire_first
        self.assertEqual(self.session_of_read(client), "session-2")
        self.node.reject(EXPIRED)
        self.assertRaises(conclave.UnauthenticatedError, client.get, "db")
        self.assertEqual(len(self.node.tokens), 3)

    def test_renewed_certificate_takes_effect_once_complete(self):
        old, new = issue("old"), issue("new")
        node = self.start_node(client_cas=old[0] + new[0])
        client = self.client(node, credentials=Certificate(self.file("cert", old[0]), self.file("key", old[1])))
        client.get("db")
        for name, content in ("cert", new[0]), ("key", new[1]):
            self.file(name, content)
            client.get("db")
        self.assertEqual([read["peer"] for read in node.reads], [[b"old"], [b"old"], [b"new"]])

    def test_expired_certificate_is_not_an_outage(self):
        # Years from 2050 on have another encoding.
        expired, valid = issue("expired", datetime(2020, 2, 3, 4, 5, 6)), issue("valid", datetime(2120, 1, 1))
        node = self.start_node(client_cas=expired[0])
        files = Certificate(self.file("cert", expired[0]), self.file("key", expired[1]))
        client = self.client(node, credentials=files)
        with self.assertRaisesRegex(conclave.UnauthenticatedError, "expired on 2020-02-03T04:05:06Z"):
            client.get("db", timeout=TIMEOUT)
        files = Certificate(self.file("valid-cert", valid[0]), self.file("valid-key", valid[1]))
        self.assertRaises(conclave.UnavailableError, self.client(node, credentials=files).get, "db", timeout=0.3)
        with mock.patch("socket.create_connection", side_effect=ConnectionRefusedError):
            self.assertRaises(conclave.UnavailableError, client.get, "db", timeout=0.3)

    def test_configuration_errors_name_the_cause(self):
        valid = {"CONCLAVE_ENDPOINTS": self.node.address, "CONCLAVE_CA": str(self.ca)}
        valid |= {"CONCLAVE_CERT": str(self.ca), "CONCLAVE_KEY": str(self.file("key", fake_node.KEY))}
        no_certificate = {"CONCLAVE_CERT": "", "CONCLAVE_KEY": ""}
        for changes, message in [
            ({"CONCLAVE_ENDPOINTS": ""}, "CONCLAVE_ENDPOINTS is not set"),
            ({"CONCLAVE_ENDPOINTS": f"https://{self.node.address}"}, "is not host:port"),
            ({"CONCLAVE_CA": ""}, "CONCLAVE_CA is not set"),
            ({"CONCLAVE_CA": str(self.directory / "typo")}, "cannot read the CA in .*typo"),
            ({"CONCLAVE_CA": valid["CONCLAVE_KEY"]}, "is not a PEM certificate"),
            ({"CONCLAVE_KEY": ""}, "CONCLAVE_KEY is not set"),
            ({"CONCLAVE_KEY": str(self.file("other", issue("other")[1]))}, "must match"),
            ({"CONCLAVE_KEY": fake_node.KEY.decode()}, "^[^-]*looks like a credential[^-]*$"),
            ({"CONCLAVE_KEY": base64.b64encode(fake_node.KEY).decode()}, r"in \[not shown"),
            ({"CONCLAVE_KEY": '"eyJhbGciOiJIUzI1NiJ9.e30.c2ln"'}, r"in \[not shown"),
            ({"CONCLAVE_KEY": "Production/PaymentsService/surveyJanuaryToMarch2027.key"}, "March2027.key"),
            ({"CONCLAVE_ENDPOINTS": "https://app:password@node:7400"}, r"endpoint '\[not shown"),
            ({"AWS_REGION": "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}, r"^'\[not shown"),
            ({"AWS_REGION": "EU West"}, "not a valid region"),
            (no_certificate, "no credentials"),
            (no_certificate | {"AWS_ACCESS_KEY_ID": "AKIA1"}, "AWS_SECRET_ACCESS_KEY is not set"),
            (no_certificate | {"AWS_ROLE_ARN": "arn"}, "AWS_WEB_IDENTITY_TOKEN_FILE is not set"),
        ]:
            with self.subTest(message), mock.patch.dict(os.environ, valid | changes, clear=True):
                self.assertRaisesRegex(conclave.ConfigError, message, Client.from_env)


class Inputs(Fixture):
    def test_pem_samples(self):
        certificate, key = issue("client")
        node = self.start_node(client_cas=certificate)
        files = Certificate(self.file("cert", certificate), self.file("key", key))
        for path in self.ca, files.certificate_file, files.key_file:
            original = path.read_text()
            _, begin, body, *_ = original.split("-----")
            for sample in SAMPLES["pem"]:
                text = sample["text"].format(label=begin.removeprefix("BEGIN "), body=body.strip())
                text = text.replace("\n", sample.get("newline", "\n"))
                path.write_bytes(text.encode(sample.get("encoding", "utf-8")))
                with self.subTest(sample["name"], file=path.name):
                    if sample["accepted"]:
                        self.client(node, credentials=files).get("db", timeout=TIMEOUT)
                    else:
                        self.assertRaises(conclave.ConfigError, self.client, node, credentials=files)
            path.write_text(original)

    def test_json_samples(self):
        for sample in SAMPLES["json"]:
            secret = conclave.Secret(messages.GetSecretValueResponse(secret_string=sample["text"]))
            with self.subTest(sample["name"]):
                if "password" in sample:
                    self.assertEqual(secret.json()["password"], sample["password"])
                else:
                    self.assertRaises(conclave.Error, secret.json)

    def test_token_file_may_be_utf16(self):
        for encoding in "utf-8", "utf-16-le", "utf-16-be":
            token = self.file("token", "\ufeffone\r\n".encode(encoding))
            self.client(credentials=WebIdentity("arn:aws:iam::111122223333:role/app", token)).get("db")
            self.assertEqual(self.node.tokens[-1], "one")


class Runtimes(Fixture):
    """Uses mocks in place of the modules of eventlet, gevent and uWSGI."""

    def load(self, name, module):
        sys.modules[name] = module
        self.addCleanup(sys.modules.pop, name, None)

    def patch_with_gevent(self):
        self.set("_fork._uses_gevent", False)
        init_gevent = self.enterContext(mock.patch("grpc.experimental.gevent.init_gevent"))
        self.load("gevent.monkey", mock.Mock(is_module_patched=lambda name: True))
        return init_gevent

    def load_uwsgi(self, worker, master, has_threads=1, numproc=2):
        module = mock.Mock(worker_id=lambda: worker, masterpid=lambda: master, has_threads=has_threads, numproc=numproc)
        self.load("uwsgi", module)

    def test_grpc_is_prepared_for_gevent_once(self):
        init_gevent = self.patch_with_gevent()
        client = self.client()
        init_gevent.assert_called_once()
        self.follow(client)
        init_gevent.assert_called_once()

    def test_late_gevent_patch_restarts_the_watch(self):
        versions = []
        cached, watch = self.follow(on_change=lambda secret: versions.append(secret.version_id))
        init_gevent = self.patch_with_gevent()
        self.drain(watch)
        init_gevent.assert_not_called()
        self.assertEqual(outcome(cached), "1")
        init_gevent.assert_called_once()
        self.change(self.node.next_watch(), "2")
        until(lambda: versions == ["2"])

    def test_eventlet_is_refused_only_once_it_has_patched_threads(self):
        patched = {"socket"}
        self.load("eventlet.patcher", mock.Mock(is_monkey_patched=patched.__contains__))
        self.assertEqual(outcome(self.client().cached("db")), "1")
        patched.add("thread")
        self.assertRaisesRegex(conclave.ConfigError, "eventlet.*conclave agent", self.client().cached, "db")
        self.assertEqual(self.client().get("db").version_id, "1")

    def test_uwsgi_is_refused_where_a_value_would_freeze(self):
        for worker, master, has_threads in (0, os.getpid(), 1), (0, 0, 1), (1, os.getpid() + 1, 0):
            self.load_uwsgi(worker, master, has_threads)
            self.assertRaisesRegex(conclave.ConfigError, "--lazy-apps --enable-threads", self.client().cached, "db")
            self.assertEqual(self.client().get("db").version_id, "1")

    def test_uwsgi_process_that_does_not_fork_can_cache(self):
        for worker, master, numproc in (1, 0, 2), (0, os.getpid() + 1, 2), (0, 0, 1):
            self.load_uwsgi(worker, master, numproc=numproc)
            self.assertEqual(outcome(self.client().cached("db")), "1")


class Package(Fixture):
    def test_nothing_prints_a_secret(self):
        client = self.client()
        cached = client.cached("db")
        secret = copy.deepcopy(cached.current())
        self.assertEqual((secret.string, secret.bytes), ("value-1", b"value-1"))
        binary = conclave.Secret(messages.GetSecretValueResponse(secret_binary=b"value-\xff"))
        shown = [f"{item} {item!r}" for item in (secret, cached, client, KEY)]
        shown += [repr(getattr(secret, name)) for name in secret.__slots__]
        for call in secret.json, binary.json, lambda: binary.string, lambda: pickle.dumps(secret):
            with self.assertRaises((conclave.Error, TypeError)) as raised:
                call()
            self.assertIsNone(raised.exception.__context__)
            shown += traceback.format_exception(raised.exception)
        self.assertNotRegex("".join(shown), "value-|key-secret|key-token")

    def test_released_names_remain(self):
        errors = "AccessDeniedError ConfigError NotFoundError StaleError UnauthenticatedError UnavailableError"
        others = "AccessKey Cached Certificate Client Error Secret SecretsStub WebIdentity messages"
        self.assertLessEqual({*errors.split(), *others.split()}, set(conclave.__all__))
        client = self.client()
        cached = client.cached("db")
        for item, names in [
            (client, "cached close from_env get secrets"),
            (cached, "current refresh"),
            (cached.current(), "arn bytes json name string version_id version_stages"),
            (conclave.Error("failed"), "cause code message outcome_unknown request_id"),
        ]:
            self.assertLessEqual(set(names.split()), set(dir(item)))
        for function, parameters in [
            (Client, "endpoints ca_file credentials region"),
            (client.get, "secret_id version_id version_stage timeout"),
            (client.cached, "secret_id on_change max_stale"),
            (AccessKey, "access_key_id secret_access_key session_token"),
            (Certificate, "certificate_file key_file"),
            (WebIdentity, "role_arn token_file session_name"),
        ]:
            released = parameters.split()
            self.assertEqual(list(inspect.signature(function).parameters)[: len(released)], released)

    def test_libraries_ship_the_license(self):
        text = (ROOT / "LICENSE").read_text()
        self.assertEqual(importlib.metadata.distribution("conclave-secrets").read_text("licenses/LICENSE"), text)
        self.assertEqual((ROOT / "proto/clients/go/LICENSE").read_text(), text)

    def test_syntax_suits_python_3_9(self):
        self.assertEqual(importlib.metadata.metadata("conclave-secrets")["Requires-Python"], ">=3.9")
        for path in Path(conclave.__file__).parent.rglob("*.py"):
            source = path.read_text()
            tree = ast.parse(source, path, feature_version=(3, 9))
            if any(isinstance(node, ast.BitOr) for node in ast.walk(tree)):
                self.assertIn("from __future__ import annotations", source, path)

    def test_wheel_is_typed_and_has_the_release_version(self):
        manifest = tomllib.loads((ROOT / "Cargo.toml").read_text())
        self.assertEqual(importlib.metadata.version("conclave-secrets"), manifest["workspace"]["package"]["version"])
        for name in "py.typed", "_generated/secrets_pb2.pyi":
            self.assertTrue(Path(conclave.__file__).parent.joinpath(name).exists(), name)


if __name__ == "__main__":
    unittest.main()
