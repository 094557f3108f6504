"""Divides the test files by topic. `ops/test` runs the long tests of each topic as one stage."""

from __future__ import annotations

import fnmatch
import unittest

# Patterns for the file names, without `test_` and `.py`. The first topic that matches has the file.
PATTERNS = {
    "firstrun": "first_run",
    "packaging": "chart* containers package release",
    # These need the program of the previous release, or the present one as it is packaged.
    "upgrades": "*upgrade access cluster_settings compression memory_option watch",
    "clients": "bridge* cache_aside* client_docs gateway* memcached_options near_cache noreply short_timeouts streams "
    "tenant* tls",
    "storage": "disk* flush_prefix hot_restart memory_report reservations saved_store stalled_restarts",
    "operations": "changed_files interim_process keys monitoring page readme runbooks setup* states terminal units",
    "load": "bench chaos* many scale",
    "faults": "*",
}


def of(test: unittest.TestCase) -> str:
    file = type(test).__module__.removeprefix("test_")
    return next(topic for topic, text in PATTERNS.items() if any(fnmatch.fnmatch(file, each) for each in text.split()))
