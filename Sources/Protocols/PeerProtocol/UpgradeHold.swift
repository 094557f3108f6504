package import ClusterCore

/// The operator's last `henge upgrade hold` or `resume`. Nodes exchange it in their reports and keep the greater one.
package struct UpgradeHold: Hashable, Comparable, Sendable {
    /// Rises with each command.
    package var serial: UInt32
    /// The cluster version at which the cluster is held; 0 after `resume`. A hold ends when the version is raised.
    package var version: UInt16

    package init(serial: UInt32 = 0, version: UInt16 = 0) {
        self.serial = serial
        self.version = version
    }

    package func holds(_ current: ClusterVersion) -> Bool { version == current.number }

    package static func < (left: UpgradeHold, right: UpgradeHold) -> Bool {
        (left.serial, left.version) < (right.serial, right.version)
    }
}
