// swift-tools-version: 6.2

import PackageDescription

// Targets are of two kinds. *Pure* ones decide: no sockets, clocks, threads, locks, logs or randomness of their own;
// Tests/TidyTests holds them to it. *Shells* own the world and decide nothing. Arrows point from shells to pure
// targets only; ARCHITECTURE.md shows them.

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .enableUpcomingFeature("InferIsolatedConformances"),
    .enableUpcomingFeature("ImmutableWeakCaptures"),
    .treatAllWarnings(as: .error),
    // A dependency's rename must not stop the build.
    .treatWarning("DeprecatedDeclaration", as: .warning),
]

let argumentParser: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")
let histogram: Target.Dependency = .product(name: "Histogram", package: "hdrhistogram-swift")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let nioConcurrency: Target.Dependency = .product(name: "NIOConcurrencyHelpers", package: "swift-nio")
let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioHTTP: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let toml: Target.Dependency = .product(name: "TOMLKit", package: "TOMLKit")

/// The packages that are listed only to fix their versions. SwiftPM warns of one that no target names, and the condition
/// keeps them out of the build.
let indirect: [Target.Dependency] = [
    .product(name: "Atomics", package: "swift-atomics", condition: .when(platforms: [.windows])),
    .product(name: "Numerics", package: "swift-numerics", condition: .when(platforms: [.windows])),
    .product(name: "SystemPackage", package: "swift-system", condition: .when(platforms: [.windows])),
]

/// Has a program bring Swift's runtime along, so that it runs where there is no Swift. Only the linking differs: tests, which
/// cannot be linked so, share its objects. Foundation's parts name each other only to who compiles against archives, too.
let staticRuntime: [LinkerSetting] = [
    .unsafeFlags(["-static-stdlib"]), .linkedLibrary("_FoundationCollections"), .linkedLibrary("_FoundationCShims"),
    // Otherwise the linker warns that Foundation refers to `mktemp`. CLinux has the replacement.
    .unsafeFlags(["-Xlinker", "--wrap=mktemp"]),
    // The program loads no plug-ins. Exporting its symbols would add 3.5 MB of tables.
    .unsafeFlags(["-Xlinker", "--no-export-dynamic"]),
    // Identical functions whose address is not taken share their code, which saves 0.8 MB.
    .unsafeFlags(["-Xlinker", "--icf=safe"]),
]

/// The builds of ops/builds.sh compile everything without optimization, since no other flag reaches the dependencies.
/// This setting overrides that for one target: the compiler gets `-Xfrontend` options last.
func optimized(in traits: Set<String>) -> SwiftSetting {
    .unsafeFlags(["-Xfrontend", "-O", "-Xfrontend", "-enable-default-cmo"], .when(traits: traits))
}

/// What a request to the cluster of `cluster/up` runs, and the loops over all slices. Both builds optimize these.
let requestPath: Set = [
    "CacheNode", "CacheStore", "ClusterCore", "HashRing", "MemcacheProtocol", "NodeRuntime", "PeerProtocol", "Reactor",
    "SliceTable",
]

/// Neither build optimizes these. They then compile in a third of the time.
let coldTargets: Set = [
    "AdminServer", "FileChanges", "HengeCommands", "NodeAdmin", "Provisioning", "Restarts", "Settings", "Startup",
    "SystemdSupport", "henge", "henge-eviction-bench", "henge-load", "henge-store-bench",
]

/// A target is declared by its place below Sources, "Folder/Target".
func name(_ place: String) -> String {
    String(place.drop { $0 != "/" }.dropFirst())
}

func pure(_ place: String, _ dependencies: [Target.Dependency] = [], _ more: [SwiftSetting] = []) -> Target {
    .target(name: name(place), dependencies: dependencies, path: "Sources/\(place)", swiftSettings: settings + more)
}

func shell(_ place: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(name: name(place), dependencies: dependencies, path: "Sources/\(place)", swiftSettings: settings)
}

func program(_ place: String, _ dependencies: [Target.Dependency], linkerSettings: [LinkerSetting] = []) -> Target {
    .executableTarget(
        name: name(place),
        dependencies: dependencies,
        path: "Sources/\(place)",
        swiftSettings: settings,
        linkerSettings: linkerSettings
    )
}

func c(_ place: String) -> Target {
    .target(name: name(place), path: "Sources/\(place)")
}

func library(_ place: String, pkgConfig: String, apt: String) -> Target {
    .systemLibrary(name: name(place), path: "Sources/\(place)", pkgConfig: pkgConfig, providers: [.apt([apt])])
}

/// Tests with long loops of their own. The others run hardly faster when optimized, and take twice as long to compile.
let optimizedTests: Set = [
    "CacheStoreTests", "ClusterCoreTests", "HashRingTests", "LeasesTests", "LoadGeneratorTests", "SliceTableTests",
    "TidyTests",
]

func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .testTarget(name: name, dependencies: dependencies + ["TestSupport"], swiftSettings: settings)
}

let package = Package(
    name: "henge",
    products: [
        .executable(name: "henge", targets: ["henge"])
    ],
    traits: [
        .trait(name: "LocalBuild", description: "For cluster/up: optimizes the request path."),
        .trait(name: "TestBuild", description: "For ops/test: also optimizes the control plane and the simulators."),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", exact: "0.2.0"),
        .package(url: "https://github.com/LebJe/TOMLKit", exact: "0.6.0"),
        // What those depend on; see `indirect`.
        .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-numerics", exact: "1.1.1"),
        .package(url: "https://github.com/apple/swift-system", exact: "1.8.1"),
    ],
    targets: [
        c("Base/CSlices"),
        c("Base/CFewSlices"),
        c("Base/CLargeBlocks"),
        c("Base/CAddressText"),
        pure("Base/ClusterCore", ["CAddressText", "CLargeBlocks", "CSlices"]),
        pure("Protocols/MemcacheProtocol", ["ClusterCore"]),
        c("Base/CPrefetch"),
        library("Base/CLZ4", pkgConfig: "liblz4", apt: "liblz4-dev"),
        c("Base/CXXHash"),
        pure("Store/CacheStore", ["CLZ4", "CPrefetch", "CXXHash", "ClusterCore"]),
        pure("Cluster/HashRing", ["ClusterCore"]),
        pure("Cluster/Membership", ["ClusterCore"]),
        pure("Cluster/Raft", ["ClusterCore"]),
        // Its module map names the static library. pkg-config would add the shared one.
        .systemLibrary(name: "CSodium", path: "Sources/Base/CSodium"),
        library("Base/CGcrypt", pkgConfig: "libgcrypt", apt: "libgcrypt20-dev"),
        pure("Protocols/Encryption", ["CGcrypt", "CSodium", "ClusterCore", "Membership"]),
        pure("Base/Accounts", ["CSodium", "ClusterCore", deque]),
        pure("Base/FileChanges", ["ClusterCore"]),
        pure("Cluster/SliceTable", ["ClusterCore"]),
        pure("Cluster/Leases", ["ClusterCore", "Raft", "SliceTable"]),
        pure("Cluster/ClusterLog", ["ClusterCore", "Leases", "Raft", "SliceTable"]),
        pure("Protocols/PeerProtocol", ["ClusterCore", "Encryption", "SliceTable"]),
        pure(
            "Data/CacheNode",
            [
                "Accounts", "CacheStore", "ClusterCore", "MemcacheProtocol", "PeerProtocol",
                "SliceTable", deque,
            ]
        ),
        pure(
            "Data/Bridge",
            ["Accounts", "ClusterCore", "MemcacheProtocol", deque],
            // To check each access to its objects at run time takes a twentieth of a request's CPU time.
            [.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))]
        ),
        pure(
            "Control/ClusterControl",
            [
                "Accounts", "CacheNode", "CacheStore", "ClusterCore", "ClusterLog", "HashRing", "Membership",
                "PeerProtocol", "Raft", "Encryption", "SliceTable",
            ]
        ),
        pure("Tools/SimulationSupport", [heap]),
        pure(
            "Tools/Simulation",
            [
                "Accounts", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "ClusterLog", "Leases",
                "Membership", "MemcacheProtocol", "PeerProtocol", "Raft", "SimulationSupport", "SliceTable", deque,
            ],
            // Its world is objects that know each other. To check each access at run time takes a twelfth of a run.
            [.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))]
        ),
        pure("Tools/MembershipSimulation", ["ClusterCore", "Membership", "SimulationSupport"]),
        pure("Tools/RaftSimulation", ["ClusterCore", "Raft", "SimulationSupport"]),
        pure("Tools/ClusterLogSimulation", ["ClusterCore", "ClusterLog", "Raft", "SimulationSupport", "SliceTable"]),
        program(
            "Tools/henge-sim",
            [
                "CFewSlices", "ClusterCore", "ClusterLog", "ClusterLogSimulation", "Membership", "MembershipSimulation",
                "PeerProtocol", "Release", "Simulation",
                argumentParser,
            ]
        ),

        .plugin(name: "CommitPlugin", capability: .buildTool(), path: "Sources/Tools/CommitPlugin"),
        .target(name: "Release", path: "Sources/Base/Release", swiftSettings: settings, plugins: ["CommitPlugin"]),
        c("Base/CLinux"),
        library("Base/CSystemd", pkgConfig: "libsystemd", apt: "libsystemd-dev"),
        library("Base/COpenSSL", pkgConfig: "openssl", apt: "libssl-dev"),
        library("Base/CZlib", pkgConfig: "zlib", apt: "zlib1g-dev"),
        shell("Base/Reactor", ["CLinux", "ClusterCore"]),
        shell("Base/TLS", ["COpenSSL", "ClusterCore", "Reactor"]),
        shell(
            "Node/NodeRuntime",
            [
                "Accounts", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "Membership",
                "MemcacheProtocol", "PeerProtocol", "Raft", "Reactor", "Encryption", "TLS", deque,
            ]
        ),
        shell("Node/SystemdSupport", ["CSystemd", logging]),
        shell("Admin/Settings", ["Accounts", "ClusterCore", "Encryption", toml]),
        .target(
            name: "CDashboard",
            path: "Sources/Admin/CDashboard",
            exclude: ["Files", "browser.d.ts", "jsconfig.json"]
        ),
        shell(
            "Admin/AdminServer",
            [
                "Accounts", "CDashboard", "ClusterCore", "Reactor", "TLS", logging, nioConcurrency, nioCore, nioHTTP,
                nioPosix,
            ]
        ),
        shell(
            "Admin/HengeCommands",
            [
                "Accounts", "AdminServer", "ClusterCore", "Reactor", "Encryption", "Settings", "TLS", argumentParser,
                nioCore,
                nioHTTP, nioPosix,
            ]
        ),
        shell(
            "Admin/Provisioning",
            [
                "Accounts", "AdminServer", "COpenSSL", "CZlib", "ClusterCore", "Encryption", "HengeCommands",
                "Reactor", "Settings", "TLS", argumentParser,
            ]
        ),
        shell(
            "Node/Persistence",
            [
                "AdminServer", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "ClusterLog",
                "HengeCommands", "NodeRuntime", "PeerProtocol", "Raft", "Reactor", "Encryption", "Settings", logging,
            ]
        ),
        shell(
            "Node/Startup",
            [
                "Accounts", "AdminServer", "CacheNode", "ClusterControl", "ClusterCore", "HengeCommands", "Membership",
                "NodeRuntime", "PeerProtocol", "Persistence", "Reactor", "Release", "Encryption", "Settings",
                "FileChanges", "Provisioning", "SystemdSupport", "TLS", logging,
            ]
        ),
        shell(
            "Node/Restarts",
            [
                "AdminServer", "CacheNode", "ClusterControl", "ClusterCore", "HengeCommands", "Membership",
                "NodeRuntime", "PeerProtocol", "Persistence", "Reactor", "Settings", "Startup", "SystemdSupport",
                logging,
            ]
        ),
        shell(
            "Node/NodeAdmin",
            [
                "Accounts", "AdminServer", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "Membership",
                "MemcacheProtocol", "NodeRuntime", "PeerProtocol", "Reactor", "Release", "Restarts", "Encryption",
                "Settings", "Startup", "SystemdSupport", logging,
            ]
        ),
        shell(
            "Node/BridgeRuntime",
            [
                "Accounts", "AdminServer", "Bridge", "ClusterCore", "HengeCommands", "Persistence", "Reactor",
                "Release",
                "Settings", "Startup", "SystemdSupport", "TLS", logging,
            ]
        ),
        program(
            "Node/henge",
            [
                "AdminServer", "CacheNode", "ClusterControl", "ClusterCore", "HengeCommands", "Membership", "NodeAdmin",
                "NodeRuntime", "PeerProtocol", "Persistence", "Reactor", "Release", "Restarts", "Settings", "Startup",
                "SystemdSupport", "BridgeRuntime", "Provisioning", logging,
            ],
            linkerSettings: staticRuntime
        ),
        shell("Tools/LoadGenerator", ["CLinux", "ClusterCore", "Reactor", "TLS", histogram]),
        program(
            "Tools/henge-load",
            ["ClusterCore", "LoadGenerator", argumentParser]
        ),
        program(
            "Tools/henge-store-bench",
            [
                "CacheNode", "CacheStore", "ClusterCore", "LoadGenerator", "PeerProtocol", "Reactor",
                "SliceTable", argumentParser,
            ]
        ),
        pure("Tools/EvictionLoads", ["CacheStore", "ClusterCore"]),
        program("Tools/henge-eviction-bench", ["EvictionLoads", argumentParser]),

        // Counts allocations and references on the hot path; linking CCounting replaces malloc, so nothing else does.
        .target(name: "CCounting", path: "Tests/CCounting"),
        .executableTarget(
            name: "HotPathProbe",
            dependencies: [
                "CCounting", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "Membership", "NodeRuntime",
                "PeerProtocol", "Raft", "Reactor", "SliceTable",
            ],
            path: "Tests/HotPathProbe",
            swiftSettings: settings
        ),

        .target(name: "TestSupport", dependencies: indirect, path: "Tests/TestSupport", swiftSettings: settings),
        // All tests are one program, so one of them links this for all.
        .target(name: "CSerialTests", path: "Tests/CSerialTests"),
        tests("AccountsTests", ["Accounts", "CSerialTests", "ClusterCore"]),
        tests("AdminServerTests", ["Accounts", "AdminServer", "ClusterCore", "HengeCommands", logging]),
        tests("BridgeTests", ["Accounts", "Bridge", "ClusterCore", "MemcacheProtocol", "SimulationSupport"]),
        tests(
            "CacheNodeTests",
            [
                "Accounts", "CacheNode", "CacheStore", "ClusterCore", "MemcacheProtocol", "PeerProtocol",
                "SliceTable",
            ]
        ),
        tests("CacheStoreTests", ["CacheStore", "ClusterCore", "EvictionLoads"]),
        tests(
            "ClusterControlTests",
            [
                "Accounts", "CacheNode", "ClusterControl", "ClusterCore", "ClusterLog", "HashRing", "Membership",
                "PeerProtocol", "Raft", "Encryption", "SliceTable",
            ]
        ),
        tests("ClusterCoreTests", ["ClusterCore"]),
        tests("ClusterLogTests", ["ClusterCore", "ClusterLog", "ClusterLogSimulation", "Raft", "SliceTable"]),
        tests("FileChangesTests", ["ClusterCore", "FileChanges"]),
        tests("HashRingTests", ["ClusterCore", "HashRing"]),
        tests(
            "HengeCommandsTests",
            ["Accounts", "AdminServer", "ClusterCore", "HengeCommands", "Settings", argumentParser, logging]
        ),
        tests("LeasesTests", ["ClusterCore", "Leases", "Raft", "RaftSimulation", "SliceTable"]),
        tests("LoadGeneratorTests", ["ClusterCore", "LoadGenerator", "Reactor", histogram]),
        tests("MembershipTests", ["ClusterCore", "Membership", "MembershipSimulation"]),
        tests("MemcacheProtocolTests", ["ClusterCore", "MemcacheProtocol"]),
        tests(
            "NodeRuntimeTests",
            [
                "Accounts", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "Membership", "NodeRuntime",
                "PeerProtocol", "Reactor", "Encryption",
            ]
        ),
        tests("PeerProtocolTests", ["ClusterCore", "PeerProtocol", "Encryption", "SliceTable"]),
        tests("RaftTests", ["ClusterCore", "Raft", "RaftSimulation"]),
        tests("ReactorTests", ["ClusterCore", "Reactor"]),
        tests("EncryptionTests", ["ClusterCore", "Membership", "Encryption"]),
        tests(
            "ServerTests",
            [
                "Accounts", "AdminServer", "CacheNode", "CacheStore", "ClusterControl", "ClusterCore", "HengeCommands",
                "Membership", "NodeAdmin", "PeerProtocol",
                "NodeRuntime", "Persistence", "Reactor", "Restarts", "Encryption", "Settings", "Startup", logging,
            ]
        ),
        tests("SettingsTests", ["ClusterCore", "Settings"]),
        tests("SimulationSupportTests", ["ClusterCore", "SimulationSupport"]),
        tests(
            "SimulationTests",
            ["CacheNode", "ClusterControl", "ClusterCore", "Membership", "PeerProtocol", "Simulation"]
        ),
        tests("SliceTableTests", ["ClusterCore", "SliceTable"]),
        tests("SystemdSupportTests", ["SystemdSupport", logging]),
        tests("TidyTests", []),
    ],
    cxxLanguageStandard: .cxx17
)

for target in package.targets {
    let isOptimized = target.isTest ? optimizedTests.contains(target.name) : !coldTargets.contains(target.name)
    let traits: Set = requestPath.contains(target.name) ? ["LocalBuild", "TestBuild"] : ["TestBuild"]
    if isOptimized { target.swiftSettings?.append(optimized(in: traits)) }
}

// SwiftPM recompiles a target only when the module of a *direct* dependency changes. But a target also compiles in the
// layout of types from indirect ones, and the module between the two may stay the same when such a type gains a stored
// property. The stale target then corrupts memory. So every indirect dependency is made a direct one here.
// Tests/Integration/test_build.py compares the result with what the compiler reads.

func name(of dependency: Target.Dependency) -> String {
    switch dependency {
    case .byNameItem(let name, _), .targetItem(let name, _), .productItem(let name, _, _, _): name
    @unknown default: fatalError("unknown kind of dependency: \(dependency)")
    }
}

for target in package.targets {
    // The list grows while it is read.
    var index = 0
    while index < target.dependencies.count {
        let direct = package.targets.first { $0.name == name(of: target.dependencies[index]) }
        let known = Set(target.dependencies.map(name(of:)))
        target.dependencies += (direct?.dependencies ?? []).filter { !known.contains(name(of: $0)) }
        index += 1
    }
}
