#!/usr/bin/env python3
"""Reads one Python application's keys from 'henge bridge keys', so that they move. See docs/migrating.md."""

from __future__ import annotations

import argparse
import collections
import importlib
import sys
from typing import Any


def connect(options: argparse.Namespace) -> Any:
    """Add any other option that changes the application's choice of a server."""
    if options.library == "pymemcache":
        # Like Django's backend, this hashes the key as text.
        return importlib.import_module("pymemcache").HashClient(
            options.servers, key_prefix=options.key_prefix.encode(), allow_unicode_keys=True, timeout=5
        )

    class Undecoded(importlib.import_module("pylibmc").Client):  # type: ignore[misc]
        def deserialize(self, value: bytes, _flags: int) -> bytes:
            return value

    behaviors = {"ketama": True} if options.library == "pylibmc-ketama" else {}
    return Undecoded(options.servers, behaviors=behaviors)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--library", required=True, choices=("pymemcache", "pylibmc", "pylibmc-ketama"))
    parser.add_argument("--keys", required=True, metavar="START", help="the start of its keys, such as Django's :1:")
    parser.add_argument("--key-prefix", default="", help="pymemcache's key_prefix; not Django's KEY_PREFIX")
    parser.add_argument("servers", nargs="+", metavar="HOST:PORT", help="its servers, with the same names and order")
    options = parser.parse_args()
    if options.key_prefix and (options.library != "pymemcache" or not options.keys.startswith(options.key_prefix)):
        parser.error("--key-prefix needs --library pymemcache, and --keys must begin with it")

    cache = connect(options)
    counts: collections.Counter[str] = collections.Counter()
    for line in sys.stdin.buffer:
        if not line.startswith(options.keys.encode()):
            continue
        try:
            key = line.removesuffix(b"\n").decode().removeprefix(options.key_prefix)
            counts["missing" if cache.get(key) is None else "read"] += 1
        except Exception as error:
            # The library could send the next keys to another server.
            print(f"cannot read {line!r}: {error!r}; check the servers, and run this again", file=sys.stderr)
            counts["failed"] += 1
            break
    print(f"{counts['read']} read, {counts['missing']} missing, {counts['failed']} failed")
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
