import ArgumentParser
import ClusterLogSimulation
import Glibc

/// The cluster log of some nodes under random faults, for a range of seeds.
struct LogCampaign: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "Simulates the cluster log under random faults while clients write."
    )

    @OptionGroup var course: CourseOptions

    func run() throws {
        var failed = 0
        var losses = 0
        let range = course.range ?? 1...100
        for seed in range {
            func world(isLogging: Bool) -> LogWorld {
                LogWorld.drawn(from: seed, onLine: isLogging ? { print($0) } : nil)
            }
            let first = world(isLogging: course.log)
            var trouble = first.runFaults()
            losses += first.losses
            if course.twice {
                let second = world(isLogging: false)
                if second.runFaults() != trouble || second.now != first.now { trouble = "the second run was another" }
            }
            guard let trouble else { continue }
            failed += 1
            print("FAIL seed \(seed): \(trouble)")
            fflush(nil)
        }
        print("slices that began empty after all their copies were gone: \(losses)")
        print("\(range.count - failed) passed, \(failed) failed")
        if failed > 0 { throw ExitCode.failure }
    }
}
