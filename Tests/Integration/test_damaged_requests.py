"""An admin request with a damaged body, or a misspelled field, changes nothing."""

from __future__ import annotations

import contextlib
import http.client
import socket

from harness.nodes import Cluster
from test_users import Users


def post(cluster: Cluster, path: str, body: str) -> int:
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(20)
        connection.sock.connect(cluster.socket("n1").removeprefix("unix:"))
        connection.request("POST", f"/v1/{path}", body, {"Content-Type": "application/json"})
        return connection.getresponse().status


class DamagedRequestsTest(Users):
    def test_a_request_that_may_mean_something_else_is_refused(self) -> None:
        cluster = self.cluster(1)
        talk = self.talk(cluster.nodes[0].client)
        talk.set("a", "1")
        nested = '{"node":' + "[" * 8000 + "]" * 8000 + "}"
        bodies = ('{"node":"n2"', '{"node":["n2"]}', '{"node":null}', '{"nodes":"n2"}', '"n2"', nested)
        requests = [
            *((path, body) for path in ("reload", "restart", "upgrade/hold") for body in bodies),
            ("reload?node=n2", "{}"),
            ("restart", '{"dryrun":true}'),
            ("drain", '{"node":"n1","dryRun":true}'),
            ("value/delete?key=a&tenat=shop", "{}"),
            ("value/delete?key=a&key=b", "{}"),
            ("value/delete?key=a", '{"tenant":"shop"}'),
        ]
        for path, body in requests:
            self.assertEqual(post(cluster, path, body), 400, f"{path} {body[:40]}")
        self.assertEqual(talk.get("a"), "1")
        self.assertNotIn("settings reloaded", cluster.nodes[0].log.read_text())
        self.assertEqual([post(cluster, "reload", body) for body in ("", "{}", '{"node":"n1"}')], [200] * 3)
