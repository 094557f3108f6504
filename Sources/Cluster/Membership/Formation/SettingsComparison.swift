import ClusterCore

// At cluster version 1, nodes with different settings must not share a cluster. From version 2 on, the log holds the
// settings.

extension MemberView {
    /// Whether the settings of this node and another allow one cluster.
    func isCompatible(_ record: MemberRecord) -> Bool {
        if record.configurationHash == own.configurationHash { return true }
        return max(clusterVersion, ClusterVersion(peerProtocol: record.protocolVersion)) >= .second
    }
}

extension ReceivedHello {
    /// Logs how the sender's settings differ from `settings`, if the two nodes are incompatible.
    func logDifference(from settings: String, view: MemberView, output: inout MembershipOutput) {
        if view.isCompatible(hello.record) { return }
        let difference = MembershipConfiguration.difference(own: settings, other: hello.settings)
        output.log(.configurationDiffers(name: hello.record.name, at: endpoint, difference: difference))
    }

    /// A member's check of the sender's settings. It refuses an incompatible node that has not joined, and returns false.
    func passesComparison(with settings: String, view: MemberView, output: inout MembershipOutput) -> Bool {
        logDifference(from: settings, view: view, output: &output)
        if hello.joined || view.isCompatible(hello.record) { return true }
        refuse(.configuration, detail: settings, holder: view.own.id, output: &output)
        return false
    }
}
