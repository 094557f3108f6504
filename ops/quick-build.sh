# shellcheck shell=bash disable=SC2034
# The flags of the build that cluster/up and ops/test share, so that neither compiles what the other has compiled.
#
# It is optimized, because simulated clusters take ten times as long otherwise; Package.swift lists the exceptions. It has
# a directory of its own, because builds with different flags would overwrite each other.
readonly quick_build=(-c release --traits QuickBuild -debug-info-format none -Xswiftc -enable-testing
    --scratch-path .build/tests)
