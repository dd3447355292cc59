// swift-tools-version: 6.2
import PackageDescription

let nio: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
]
let http: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let metrics: Target.Dependency = .product(name: "CoreMetrics", package: "swift-metrics")
let lifecycle: Target.Dependency = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")

let package = Package(
    name: "Holdfast",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "Holdfast", targets: ["Holdfast"]),
        .library(name: "HoldfastService", targets: ["HoldfastService"]),
        .library(name: "HoldfastGateways", targets: ["Gateways"]),
        .executable(name: "holdfast", targets: ["HoldfastCLI"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    ],
    targets: [
        // C: processor instructions and Linux calls; libcrypto's SHA-256, libzstd.
        .target(
            name: "CHoldfast", linkerSettings: [.linkedLibrary("crypto"), .linkedLibrary("zstd"), .linkedLibrary("z")]),
        // C: the ciphers of the age format, from libcrypto.
        .target(name: "CAge", linkerSettings: [.linkedLibrary("crypto")]),
        .systemLibrary(name: "CRocksDB", pkgConfig: "rocksdb", providers: [.apt(["librocksdb-dev"])]),
        .target(name: "CRocksDBShim", linkerSettings: [.linkedLibrary("rocksdb")]),

        // Hex, dates, sizes, the rules for names, and backoff. Every target may import it.
        .target(name: "Primitives"),

        // Pure cores.
        .target(name: "RaftCore"),
        .target(name: "ReplicaCore", dependencies: ["RaftCore", "Primitives"]),

        // Shells.
        .target(name: "Certificates", dependencies: ["ReplicaCore", "CHoldfast"]),
        .target(
            name: "Storage",
            dependencies: ["Primitives", "RaftCore", "ReplicaCore", "CHoldfast", "CRocksDB", "CRocksDBShim"]),
        .target(
            name: "Transport",
            dependencies: [
                "Primitives", "CHoldfast", logging, http,
                .product(name: "NIOTLS", package: "swift-nio"), .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ] + nio),
        // The HTTP client, for buckets and for an upstream hub.
        .target(
            name: "Dialling",
            dependencies: ["Primitives", "CHoldfast", http, .product(name: "NIOSSL", package: "swift-nio-ssl")] + nio),
        .target(
            name: "ObjectStores",
            dependencies: [
                "Primitives", "Dialling", "ReplicaCore", "Storage", "CHoldfast", "CAge", http,
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ] + nio),

        // Parts of the library that need neither TLS between nodes nor a node. `Holdfast` exports what they make public.
        .target(name: "HoldfastBase", dependencies: ["Primitives", "ReplicaCore", "Storage", "CHoldfast"] + nio),
        .target(
            name: "ModelFiles",
            dependencies: ["Primitives", "HoldfastBase", "ReplicaCore", "Storage", "CHoldfast"] + nio),
        .target(
            name: "ChunkReplication",
            dependencies: [
                "Primitives", "ModelFiles", "HoldfastBase", "RaftCore", "ReplicaCore", "Storage", "CHoldfast", logging,
            ]
                + nio),
        .target(
            name: "BackupFormat",
            dependencies: ["Primitives", "HoldfastBase", "ReplicaCore", "Storage", "ObjectStores", "CHoldfast"] + nio),

        .target(
            name: "Holdfast",
            dependencies: [
                "Primitives", "HoldfastBase", "ModelFiles", "ChunkReplication", "BackupFormat", "RaftCore",
                "ReplicaCore",
                "Certificates", "Storage", "Transport", "ObjectStores", "CHoldfast", http, logging, metrics, lifecycle,
            ] + nio),
        .target(name: "HoldfastService", dependencies: ["Holdfast", lifecycle]),
        // C: hashes from libcrypto, the LZ4 frames of Xet, and libyaml for model cards.
        .target(
            name: "CGateways",
            linkerSettings: [.linkedLibrary("crypto"), .linkedLibrary("lz4"), .linkedLibrary("yaml")]),
        // The Hub, S3 and OCI, on the public library alone.
        .target(
            name: "Gateways", dependencies: ["Holdfast", "Dialling", "Primitives", "CGateways", http, logging] + nio,
            resources: ["index.html", "style.css", "icon.svg", "frame.js", "views.js", "model.js", "card.js"].map {
                .embedInCode("Console/Page/\($0)")
            }),
        .executableTarget(
            name: "HoldfastCLI",
            dependencies: [
                "Primitives", "Holdfast", "Gateways", "CHoldfast", logging,
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ], plugins: ["CommitPlugin"]),
        .plugin(name: "CommitPlugin", capability: .buildTool(), path: "Sources/CommitPlugin"),

        // Benchmarks: programs that print figures.
        .executableTarget(name: "RaftBenchmark", dependencies: ["RaftCore"], path: "Tests/Support/RaftBenchmark"),
        .executableTarget(
            name: "LogBenchmark", dependencies: ["Storage", "CRocksDB"], path: "Tests/Support/LogBenchmark"),
        .executableTarget(
            name: "ManyChunks", dependencies: ["ReplicaCore", "Storage"], path: "Tests/Support/ManyChunks"),

        // Judges histories of real processes; used by its tests and by the campaign.
        .target(name: "Linearizability", path: "Tests/Support/Linearizability"),

        // Seeded numbers, scratch directories, ports and waits. The campaign uses it too, so it does not import Testing.
        .target(name: "TestSupport", path: "Tests/Support/TestSupport"),
        // Rows in memory; used by tests of the state machine and of the row store, and by the fuzzer.
        .target(name: "TestRows", dependencies: ["ReplicaCore"], path: "Tests/Support/TestRows"),
        // Runs tasks in a fixed order; used by the simulator, and by tests of procedures.
        .target(name: "OrderedTasks", path: "Tests/Support/OrderedTasks"),
        // The simulator: whole clusters in one process, for tests and as a program.
        .target(
            name: "Simulation", dependencies: ["RaftCore", "ReplicaCore", "Storage", "OrderedTasks"],
            path: "Tests/Support/Simulation"),
        .executableTarget(
            name: "SimulationProgram", dependencies: ["Simulation"], path: "Tests/Support/SimulationProgram"),

        .testTarget(name: "LinearizabilityTests", dependencies: ["Linearizability", "TestSupport"]),
        .testTarget(name: "PrimitivesTests", dependencies: ["Primitives"]),
        .testTarget(name: "RaftCoreTests", dependencies: ["RaftCore"]),
        .testTarget(
            name: "ReplicaCoreTests",
            dependencies: ["Primitives", "ReplicaCore", "OrderedTasks", "TestRows", "TestSupport"]),
        .testTarget(name: "SimulationTests", dependencies: ["Simulation"]),
        .testTarget(name: "CertificatesTests", dependencies: ["Primitives", "Certificates"]),
        .testTarget(name: "StorageLogTests", dependencies: ["Storage", "TestSupport"], exclude: ["Golden"]),
        .testTarget(name: "StorageTests", dependencies: ["Storage", "TestRows", "TestSupport"]),
        .testTarget(
            name: "TransportTests",
            dependencies: [
                "Primitives", "Transport", "Certificates", "TestSupport",
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        .testTarget(name: "ObjectStoresTests", dependencies: ["Primitives", "ObjectStores", "TestSupport"]),
        .testTarget(name: "BackupTests", dependencies: ["Holdfast", "TestSupport"], exclude: ["Golden"]),
        .testTarget(name: "ModelTests", dependencies: ["Primitives", "ModelFiles", "TestSupport"]),
        .testTarget(
            name: "HoldfastTests",
            dependencies: [
                "Primitives", "Holdfast", "HoldfastService", "TestRows", "TestSupport",
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ]),
        .testTarget(name: "GatewaysTests", dependencies: ["Primitives", "Gateways", "TestSupport"]),
        .testTarget(name: "CLITests", dependencies: ["Primitives", "HoldfastCLI", "Processes", "TestSupport"]),

        // Real processes of the built program; the tests depend on the program so that it is built with them.
        .target(name: "Processes", dependencies: ["TestSupport"], path: "Tests/Support/Processes"),
        // Clients and faults on real processes; Tests/campaign runs it.
        .executableTarget(
            name: "Campaign",
            dependencies: [
                "Holdfast", "Linearizability", "Processes", "TestSupport", logging,
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ], path: "Tests/Support/Campaign"),
        // It names the targets that no test imports, so that they are built with the tests.
        .testTarget(
            name: "EndToEndTests",
            dependencies: [
                "HoldfastCLI", "Processes", "TestSupport", "Campaign", "SimulationProgram", "RaftBenchmark",
                "LogBenchmark", "ManyChunks",
            ]),
        .testTarget(
            name: "RepairTests", dependencies: ["HoldfastCLI", "Processes", "Storage", "ReplicaCore", "TestSupport"]),
        .testTarget(
            name: "FaultTests", dependencies: ["Holdfast", "HoldfastCLI", "Processes", "TestSupport", logging],
            exclude: ["Interposer"]
        ),
    ]
)

// The fuzzer: our targets with coverage counters, and a program of libFuzzer's that feeds their decoders. See Tests/fuzz.
if Context.environment["HOLDFAST_FUZZ"] == "1" {
    let counted = [
        "Primitives", "RaftCore", "ReplicaCore", "Storage", "Transport", "ObjectStores", "HoldfastBase", "ModelFiles",
        "ChunkReplication", "BackupFormat", "Holdfast",
    ]
    for target in package.targets where counted.contains(target.name) {
        target.swiftSettings = (target.swiftSettings ?? []) + [.unsafeFlags(["-sanitize=fuzzer"])]
    }
    package.targets.append(
        .executableTarget(
            name: "Fuzz", dependencies: (counted + ["TestRows"]).map { .byName(name: $0) } + nio,
            path: "Tests/Support/Fuzz",
            exclude: ["Corpus", "codec.c"],
            swiftSettings: [.unsafeFlags(["-sanitize=fuzzer", "-parse-as-library"])],
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer", "-use-ld=lld"])]))
}

// One optimised build for the program and its tests. Cluster/build names the index that SwiftPM needs to link the tests.
if let index = Context.environment["HOLDFAST_TEST_INDEX"] {
    let simulator = ["Simulation", "SimulationProgram", "OrderedTasks"]
    for target in package.targets where [.regular, .executable, .test].contains(target.type) {
        // These flags follow SwiftPM's -O, and the last one wins.
        let flags =
            if target.isTest {
                ["-Onone", "-index-store-path", index, "-index-ignore-system-modules"]
            } else if target.path?.hasPrefix("Tests/") == true, !simulator.contains(target.name) {
                ["-Onone", "-enable-testing"]
            } else if target.name == "HoldfastCLI" {
                // Optimising this module takes minutes, and makes the tests only slightly faster.
                ["-Onone", "-enable-testing"]
            } else {
                ["-enable-testing"]
            }
        target.swiftSettings = (target.swiftSettings ?? []) + [.unsafeFlags(flags)]
        // Compiling `Holdfast` leaves a core idle for minutes. With the same dependencies, the tests compile meanwhile.
        if target.name == "TestSupport" { target.dependencies += ["BackupFormat", "ChunkReplication", "Transport"] }
    }
}

// A program that needs nothing but glibc. Cluster/release names a directory with the static libraries.
if let directory = Context.environment["HOLDFAST_PORTABLE"] {
    let libraries = [
        "rocksdb", "snappy", "lz4", "zstd", "z", "bz2", "gflags", "crypto", "yaml", "Foundation", "CoreFoundation",
        "FoundationInternationalization", "FoundationEssentials", "_FoundationICU", "_FoundationCShims",
        "_FoundationCollections", "swiftSynchronization",
    ]
    var flags = ["-static-stdlib", "-L\(directory)", "\(directory)/arc4random.o", "-Xclang-linker", "-static-libgcc"]
    // CI starts the program thousands of times. At a fixed address, each start is about a fifth cheaper.
    // CI's program also exports no symbols, because dladdr spends a tenth of each start scanning them.
    // A release keeps its symbols and its random address (ASLR).
    if Context.environment["HOLDFAST_TEST_INDEX"] != nil {
        flags += ["-Xclang-linker", "-no-pie", "-Xlinker", "--no-export-dynamic"]
    }
    for target in package.targets where target.name == "HoldfastCLI" {
        target.linkerSettings = [.unsafeFlags(flags + libraries.map { "-l\($0)" })]
    }
}
