import ArgumentParser
import Glibc
import Simulation

struct Scale: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Counts the work of changes in two clusters, and fails if that of a join grows faster than the members."
    )

    @Option(help: "Number of nodes in the smaller cluster.")
    var nodes = 32

    @Option(help: "How many times as many nodes the larger cluster has.")
    var factor = 8

    @Option(help: "The random seed.")
    var seed: UInt64 = 1

    func validate() throws {
        guard nodes >= 6, factor >= 2, nodes <= Scenario.nodesMax / factor else {
            throw ValidationError(
                "--nodes must be at least 6, --factor at least 2, and their product at most \(Scenario.nodesMax)"
            )
        }
    }

    func run() throws {
        let (small, large) = (run(nodes: nodes), run(nodes: nodes * factor))
        let failures = small.failures + large.failures + large.excess(over: small, factor: factor)
        for failure in failures { print("FAIL seed \(seed): \(failure)") }
        print(failures.isEmpty ? "1 passed, 0 failed" : "0 passed, 1 failed")
        if !failures.isEmpty { throw ExitCode.failure }
    }

    private func run(nodes: Int) -> ScaleRun {
        func text(_ work: NodeWork) -> String {
            "\(work.messages) messages, \(work.bytes) bytes, \(work.slices) slices"
        }
        let run = ScaleRun(nodes: nodes, seed: seed)
        for change in run.changes {
            print("\(nodes) nodes, \(change.name): average \(text(change.mean)); most \(text(change.most))")
        }
        fflush(nil)
        return run
    }
}
