import ClusterCore
import Membership
import PeerProtocol

// Warnings about the members' disk tiers.

extension ClusterCondition {
    private func tiers(where isAffected: (DiskTierReport) -> Bool) -> [Member] {
        members.filter { $0.isLiving && $0.diskTier.map(isAffected) == true }
    }

    /// The warnings that `status` and `doctor` both show.
    var diskTierWarnings: [String] {
        DiskTierReport.Problem.allCases.compactMap { problem in
            let affected = tiers { $0.problems.contains(problem) }
            return affected.isEmpty ? nil : Self.warning(of: problem, on: Self.list(affected))
        } + reservationWarnings
    }

    private var reservationWarnings: [String] {
        var remedies: [String] = hasReserveSetting ? ["remove store.reserve on all nodes"] : []
        if !reservingApplications.isEmpty {
            let names = reservingApplications.joined(separator: ", ")
            remedies.append("run 'henge app set APP --reserve default' for \(names)")
        }
        guard !remedies.isEmpty, case let owners = tiers(where: { _ in true }), !owners.isEmpty else { return [] }
        return [
            """
            reservations are suspended, because \(Self.list(owners)) \(owners.count == 1 ? "has" : "have") a disk tier: \
            remove disk.path there, or \(remedies.joined(separator: " and "))
            """
        ]
    }

    /// The warnings that only `doctor` shows, because they can be deliberate and do not go away by themselves.
    package var diskSetupWarnings: [String] {
        var warnings = DiskTierReport.Limitation.allCases.compactMap { limitation in
            let affected = tiers { $0.limitations.contains(limitation) }
            return affected.isEmpty ? nil : Self.warning(of: limitation, on: Self.list(affected))
        }
        let lacking = members.filter { $0.isLiving && $0.lifecycle == .up && !$0.isWitness && $0.diskTier == nil }
        if !lacking.isEmpty, !tiers(where: { _ in true }).isEmpty {
            warnings.append(
                """
                \(Self.list(lacking)) \(lacking.count == 1 ? "has" : "have") no disk tier, and items that are evicted \
                there are also removed from the other nodes' disks: set disk.path and disk.size on all nodes
                """
            )
        }
        return warnings
    }

    private static func warning(of problem: DiskTierReport.Problem, on names: String) -> String {
        switch problem {
        case .failedWrites:
            """
            writes to the disk tier fail on \(names), so items lose their copy there: look for the error in the node's \
            log, then free space on the file system or replace the disk
            """
        case .stalledWrites:
            """
            the disk tier has stalled on \(names): a write took over a second, so items lose their copy there: check \
            the disk and its other users
            """
        case .unreadableRecords:
            """
            the disk tier on \(names) had unreadable records in the last minute: check the kernel's \
            log and that nothing else changes the file, and replace the disk if this continues
            """
        case .slowReads:
            """
            reads from the disk tier on \(names) took too long in the last minute, which causes misses: check the disk \
            and its other users, add memory, or raise disk.read-timeout
            """
        case .exhaustedBudget:
            """
            the disk tier on \(names) is low on its write budget, so items are evicted instead: raise \
            disk.write-budget, add nodes, or write less
            """
        case .fullIndex:
            """
            the index of the disk tier on \(names) is at its limit of half of store.memory, so items are evicted \
            although the disk has room: raise store.memory, add nodes, or raise disk.min-item
            """
        }
    }

    private static func warning(of limitation: DiskTierReport.Limitation, on names: String) -> String {
        switch limitation {
        case .sharesDeviceWithLog:
            """
            the cluster log shares its device with the disk tier on \(names), so bursts of writes can delay elections \
            and failovers: put data-dir on another device
            """
        case .lacksDirectIO:
            """
            the disk tier on \(names) runs without O_DIRECT, so its items also fill the page cache: put disk.path on a \
            file system that supports it, such as ext4 or XFS
            """
        case .lacksAIO:
            """
            the disk tier on \(names) reads with threads instead of Linux AIO, which takes more CPU: allow the io_setup \
            system call, raise fs.aio-max-nr, or use ext4 or XFS, then restart the node
            """
        }
    }
}
