import ClusterCore
import Membership
import PeerProtocol

// Problems that do not affect the health, a sentence each.

extension ClusterCondition {
    /// The warnings that `status` and `doctor` both show.
    package var warnings: [String] {
        diskWarnings + (settingsBeingAdopted == nil ? settingsWarnings : []) + zoneWarnings + gatewayWarnings
            + diskTierWarnings + capacityWarnings + requestWarnings + descriptorWarnings + strangerWarnings
    }

    /// The live members whose files or settings differ from this node's. `doctor` has findings for them instead.
    package var differingMembers: [Member] { members.filter { $0.isLiving && !$0.differingGroups.isEmpty } }

    /// `doctor` has findings for these instead.
    package var impairmentWarnings: [String] {
        impairments.map(\.warning) + [slowMembers?.warning, clockWarning].compactMap(\.self)
    }

    package var differenceWarnings: [String] {
        func names(where isOfKind: (CommonSettings.Group) -> Bool) -> String? {
            let differing = differingMembers.filter { $0.differingGroups.contains(where: isOfKind) }
            return differing.isEmpty ? nil : Self.list(differing)
        }
        var warnings: [String] = []
        for group in CommonSettings.Group.allCases {
            guard let kind = group.file, let names = names(where: { $0 == group }) else { continue }
            warnings.append(
                """
                the \(kind) file on \(names) differs from this node's, or one of them has none: use the same file on \
                all nodes
                """
            )
        }
        if let names = names(where: { $0.file == nil }) {
            warnings.append("settings that must be equal differ between this node and \(names): run 'henge doctor'")
        }
        return warnings
    }

    private var strangerWarnings: [String] {
        if strangers.isEmpty { return [] }
        let named = strangers.prefix(3).map { "\($0.name) at \($0.endpoint)" }
        let rest = strangers.count > named.count ? " and \(strangers.count - named.count) more" : ""
        return [
            """
            ignoring \(named.joined(separator: ", "))\(rest), of another cluster with the same name: give each cluster \
            its own cluster.name, or correct the seeds if they should be one
            """
        ]
    }

    private var zoneWarnings: [String] {
        let storing = members.filter { $0.isLiving && !$0.isWitness }
        let lacking = storing.filter(\.zone.isEmpty)
        guard !lacking.isEmpty, isZoneExpected || lacking.count < storing.count else { return [] }
        let remedy =
            isZoneExpected
            ? "HENGE_ZONE is set but empty; the chart's 'zones: zone' needs Kubernetes 1.35 or newer"
            : "set 'zone' on all nodes"
        return [
            """
            \(Self.list(lacking)) \(lacking.count == 1 ? "has" : "have") no zone, so an item and its replicas can be \
            in the same one: \(remedy)
            """
        ]
    }

    /// - Parameter place: the nodes or the gateway whose table of open misses overflows.
    package static func openMissWarning(on place: String) -> String {
        """
        the table of open misses overflows on \(place), because too many cache-aside misses lack their refills, so \
        some refills are not stored: raise cache-aside.max-open-misses and restart, or keep keys that are read but \
        never set out of cache-aside.prefixes
        """
    }

    package static func refusalWarning(on place: String) -> String {
        """
        client connections were refused or closed on \(place) in the last minute, because of client.max-connections \
        or another limit: the log there names the limit and the remedy
        """
    }

    package static func unsavedDeleteWarning(on place: String) -> String {
        """
        failed deletes are not saved on \(place), so a crash would lose them: check that the data-dir is writable, and \
        its disk neither full nor slow; the metric henge_unsaved_deletes has their number
        """
    }

    private var requestWarnings: [String] {
        func names(_ problem: RequestProblems) -> String? {
            let affected = members.filter { $0.isLiving && $0.problems.contains(problem) }
            return affected.isEmpty ? nil : Self.list(affected)
        }
        let dropped = names(.droppedDeletes).map {
            """
            failed deletes were dropped on \($0) or its gateways, so old values may be served: run 'henge flush'; \
            the runbook HengeDeletesDropped has the causes
            """
        }
        let missing = names(.falseMisses).map {
            """
            reads miss on \($0) or its gateways although their items may exist: the metric henge_false_misses_total \
            has the reason
            """
        }
        let refused = names(.refusedClients).map(Self.refusalWarning)
        let unsaved = names(.unsavedDeletes).map { Self.unsavedDeleteWarning(on: "\($0) or its gateways") }
        return [dropped, unsaved, missing, refused, names(.openMissOverflow).map(Self.openMissWarning)].compactMap(
            \.self
        )
    }

    private var descriptorWarnings: [String] {
        let short = members.filter { $0.isLiving && $0.isShortOfDescriptors }
        if short.isEmpty { return [] }
        return [
            """
            the open file limit on \(Self.list(short)) is too low for client.max-connections and the connections between \
            nodes: raise LimitNOFILE or ulimit -n and restart, or lower client.max-connections
            """
        ]
    }

    private var gatewayWarnings: [String] {
        let informed = members.filter { $0.isLiving && $0.hasGatewayTimeouts }
        if informed.isEmpty { return [] }
        return [
            """
            requests through a gateway timed out in the last few seconds: the log of \(Self.list(informed)) has its \
            address; check that every node admits it, and that it reaches their cluster ports
            """
        ]
    }
}
