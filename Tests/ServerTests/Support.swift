import ClusterCore
import Foundation
import HengeCommands
import Logging
import Reactor
import Settings
import Testing

@testable import Persistence

let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
let sampleGeneration = NodeGeneration(node: NodeID(high: 1, low: 2), generation: 3)

/// A temporary directory. `data` is a data directory in it that does not exist at first.
final class Scratch {
    let path = "/tmp/henge-test-" + hexadecimal(UInt64.random(in: 0...UInt64.max))
    var data: String { path + "/data" }

    init() throws { try WholeFile.makeDirectory(path, mode: 0o700) }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// The names below the directory, with the content of each regular file.
    var files: [String: [UInt8]] {
        let names = (try? FileManager.default.subpathsOfDirectory(atPath: path)) ?? []
        return Dictionary(uniqueKeysWithValues: names.map { ($0, (try? WholeFile.read(path + "/" + $0)) ?? []) })
    }

    /// The settings of a node on loopback with the data directory `data`, and these lines of a settings file.
    func settings(_ lines: String...) throws -> ResolvedSettings {
        var layers = SettingsLayers(host: HostFacts(name: "n1", processors: 1, isRoot: true))
        let common = ["data-dir = \"\(data)\"", "cluster.listen = \"127.0.0.1:11212\""]
        layers.file = try SettingsFile(name: "henge.toml", text: (common + lines).joined(separator: "\n"))
        return try layers.resolve()
    }

    /// Unpacks the data directory, with a saved store, that release 0.3 wrote. Returns its path.
    func unpackRelease() throws -> String {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let archive = tests.appending(path: "Integration/released/0.3/saved-store.tar.xz").path()
        let arguments = ["python3", "-m", "tarfile", "--extract", archive, path]
        let result = try Program(path: "/usr/bin/python3", arguments: arguments, environment: [:])
            .run(milliseconds: 60_000)
        #expect(result.status == 0, "\(String(decoding: result.output, as: UTF8.self))")
        return path + "/n1/data"
    }
}

/// Makes the changes on disk of a start without keys, and releases the directory again.
func start(in directory: String) throws {
    let files = try NodeFiles(DirectoryContents(reading: directory), lock: nil, keyRing: nil, logger: silent)
    close(files.lock)
}

/// The message of the `CommandError` that `body` throws; empty if it throws none.
func refusal(_ body: () throws -> Void) -> String {
    do { try body() } catch { return (error as? CommandError)?.description ?? "" }
    return ""
}

let loopback = IPAddress.v4(0x7f00_0001)

func freePort() throws -> UInt16 {
    let listener = try Socket.listen(on: Endpoint(loopback, port: 0))
    defer { Socket.close(listener) }
    return try Socket.localEndpoint(of: listener).port
}
