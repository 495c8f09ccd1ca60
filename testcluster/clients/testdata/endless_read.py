"""Checks how the blocking runtime reads without a deadline."""

import math
import socket
import threading
import unittest
from unittest import mock

from peerhq import _runtime


class EndlessRead(unittest.TestCase):
    def setUp(self):
        self.near, self.far = socket.socketpair()
        self.addCleanup(self.near.close)
        self.addCleanup(self.far.close)

    def read(self, operation):
        return _runtime.run(_runtime.BlockingRuntime().read(self.near, operation, math.inf))

    def test_socket_has_a_timeout_so_that_tls_handles_signals(self):
        self.assertIsNotNone(self.read(self.near.gettimeout))

    @mock.patch.object(_runtime, "MAX_WAIT", 0.01)
    def test_read_outlasts_the_longest_timeout(self):
        threading.Timer(0.1, self.far.send, [b"x"]).start()
        self.assertEqual(self.read(lambda: self.near.recv(1)), b"x")

    def test_timeout_error_of_a_signal_handler_ends_the_read(self):
        self.assertRaises(TimeoutError, self.read, mock.Mock(side_effect=[TimeoutError, b"x"]))


unittest.main()
