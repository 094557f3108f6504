import ArgumentParser
import Simulation

/// A rule of replication by its name.
struct ControlName: ExpressibleByArgument {
    let control: ReplicationControl

    init?(argument: String) {
        guard let control = ReplicationControl.all.first(where: { $0.name == argument }) else { return nil }
        self.control = control
    }

    static var allValueStrings: [String] { ReplicationControl.all.map(\.name) }
}
