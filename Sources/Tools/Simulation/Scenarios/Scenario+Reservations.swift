import ClusterCore

// Scenarios in which a flood competes with reserved memory.

extension Scenario {
    /// Unread items take most of their reservation in a full cache, and floods meet `change`. None of them may be lost.
    static func reservedItems(through change: String) -> String {
        """
        nodes=3 pauses=60 clients=0 memory=4194304; flood 100; reserve prefix:b 30; run 1000; checkReservations; \
        burst 500 1000; flood 100; \(change); settle 60000; flood 100; checkBursts
        """
    }

    static let reservationChanges = [
        (name: "a failover", steps: "crash n1; run 1500; flood 100; start n1"),
        (name: "a join", steps: "addNode; flood 100"),
        (name: "a hot restart", steps: "restart n2; awaitSuccessor n2 20000; flood 50"),
    ]

    static let ofReservations: [Scenario] = reservationChanges.map { name, steps in
        do throws(ScheduleError) {
            var scenario = try Schedule(reservedItems(through: steps)).scenario
            scenario.name = "a reservation holds through \(name)"
            return scenario
        } catch {
            preconditionFailure("\(steps) is no schedule: \(error)")
        }
    }
}
