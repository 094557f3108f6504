"""Tells a skip that the machine forces from one that an installation would prevent. With CI=true the latter fails."""

from __future__ import annotations

import os
import unittest

_FORCED = "this machine cannot run it: "


def forced(reason: str) -> unittest.SkipTest:
    """To raise where the kernel, the user's rights or a resource limit prevent a test."""
    return unittest.SkipTest(_FORCED + reason)


def is_failure(reason: str) -> bool:
    return os.environ.get("CI") == "true" and not reason.startswith(_FORCED)
