# shellcheck shell=bash disable=SC2034
# The flags of the build that cluster/up and ops/test share, so that neither compiles what the other has compiled.
readonly quick_build=(
    -c release -debug-info-format none -Xswiftc -enable-testing
    # Builds with different flags would overwrite each other in one directory.
    --scratch-path .build/tests
    # Only the targets that Package.swift selects for this trait are optimized. Simulated clusters take ten times as long
    # without that, while the dependencies hardly run.
    --traits QuickBuild -Xswiftc -Onone -Xcxx -O0
    # -Onone alone would switch on the dependencies' debug checks.
    -Xswiftc -assert-config -Xswiftc Release
    # Otherwise a second compiler process reads each target, and expands its macros, to write the module.
    -Xswiftc -no-emit-module-separately-wmo
)
