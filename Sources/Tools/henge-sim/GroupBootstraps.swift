import ArgumentParser
import MembershipSimulation

/// The first start of groups, for a range of seeds.
struct GroupBootstraps: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group",
        abstract: "Simulates the bootstrap of a group under partitions and partial DNS answers."
    )

    @OptionGroup var course: CourseOptions

    func run() throws {
        var failed = 0
        let range = course.range ?? 1...200
        for seed in range {
            let campaign = GroupCampaign(seed: seed, isLogging: course.log)
            let count = campaign.count
            var outcome = campaign.run()
            for line in outcome.lines { print(line) }
            if course.twice, GroupCampaign(seed: seed).run().trace != outcome.trace {
                outcome.add(.anotherCourse, "the second run had another trace")
            }
            guard let breach = outcome.breaches.first else { continue }
            failed += 1
            print("FAIL seed \(seed), \(count) machines: \(breach.invariant.rawValue): \(breach.text)")
            print("     henge-sim group --seed \(seed) --log")
        }
        print("\(range.count - failed) passed, \(failed) failed")
        if failed > 0 { throw ExitCode.failure }
    }
}
