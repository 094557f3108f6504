"""A connection in each of the three protocols, on which a read can be sent without waiting for its reply."""

from __future__ import annotations

import select
import socket
import struct

PATIENCE_SECONDS = 60.0


class Text:
    def __init__(self, address: tuple[str, int]):
        self.socket = socket.create_connection(address, PATIENCE_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")

    def close(self) -> None:
        self.replies.close()
        self.socket.close()

    def is_silent(self, seconds: float) -> bool:
        return not select.select([self.socket], [], [], seconds)[0]

    def send(self, line: str, value: bytes | None = None) -> None:
        self.socket.sendall(f"{line}\r\n".encode() + (b"" if value is None else value + b"\r\n"))

    def reply(self, *allowed: str) -> list[str]:
        words = self.replies.readline().decode().split()
        if not words or words[0] not in allowed:
            raise AssertionError(f"the reply is {words} instead of one of {allowed}")
        return words

    def get(self, key: str) -> bytes | None:
        self.send_get(key)
        return self.value()

    def send_get(self, key: str) -> None:
        self.send(f"get {key}")

    def value(self) -> bytes | None:
        words = self.reply("VALUE", "END")
        if words == ["END"]:
            return None
        value = self.replies.read(int(words[3]) + 2)[:-2]
        self.reply("END")
        return value

    def store(self, key: str, value: bytes, *, add: bool = False) -> bool:
        self.send(f"{'add' if add else 'set'} {key} 0 0 {len(value)}", value)
        return self.reply("STORED", "NOT_STORED") == ["STORED"]

    def delete(self, key: str) -> None:
        self.send(f"delete {key}")
        self.reply("DELETED", "NOT_FOUND")

    def flush(self) -> None:
        self.send("flush_all")
        self.reply("OK")


class Meta(Text):
    def send_get(self, key: str) -> None:
        self.send(f"mg {key} v")

    def value(self) -> bytes | None:
        words = self.reply("VA", "EN")
        return None if words == ["EN"] else self.replies.read(int(words[1]) + 2)[:-2]

    def store(self, key: str, value: bytes, *, add: bool = False) -> bool:
        self.send(f"ms {key} {len(value)}{' ME' if add else ''}", value)
        return self.reply("HD", "NS") == ["HD"]

    def delete(self, key: str) -> None:
        self.send(f"md {key}")
        self.reply("HD", "NF")


class Binary(Text):
    HEADER = struct.Struct(">BBHBBHIIQ")
    GET, SET, ADD, DELETE, FLUSH = 0x00, 0x01, 0x02, 0x04, 0x08
    OK, NOT_FOUND, EXISTS = 0x00, 0x01, 0x02

    def _request(self, opcode: int, key: str = "", extras: bytes = b"", value: bytes = b"") -> None:
        body = extras + key.encode() + value
        self.socket.sendall(self.HEADER.pack(0x80, opcode, len(key), len(extras), 0, 0, len(body), 0, 0) + body)

    def _response(self, *failures: int) -> bytes | None:
        """The value, or None for one of these statuses."""
        _, _, _, extras, _, status, length, _, _ = self.HEADER.unpack(self.replies.read(self.HEADER.size))
        body = self.replies.read(length)
        if status not in (self.OK, *failures):
            raise AssertionError(f"the response has the status {status:#x}: {body!r}")
        return body[extras:] if status == self.OK else None

    def send_get(self, key: str) -> None:
        self._request(self.GET, key)

    def value(self) -> bytes | None:
        return self._response(self.NOT_FOUND)

    def store(self, key: str, value: bytes, *, add: bool = False) -> bool:
        self._request(self.ADD if add else self.SET, key, bytes(8), value)
        return self._response(self.EXISTS) is not None

    def delete(self, key: str) -> None:
        self._request(self.DELETE, key)
        self._response(self.NOT_FOUND)

    def flush(self) -> None:
        self._request(self.FLUSH)
        self._response()


PROTOCOLS = (Text, Meta, Binary)
