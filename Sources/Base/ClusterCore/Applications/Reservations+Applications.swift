// The applications' shares of the memory.

extension Reservations {
    /// So many applications get default shares, the oldest first. Each share keeps several partly filled segments in every shard.
    package static let protectedMax = defaultsMax / 2

    /// These reservations and those of `henge app set --reserve`, without default shares.
    ///
    /// - Returns: also the applications whose own reservation has no effect, because it does not fit or the setting has one.
    package func addingExplicit(of applications: ApplicationList) -> (list: Reservations, unfit: [String]) {
        var (result, unfit) = (self, [String]())
        for record in applications.oldestFirst where record.options.permille > 0 {
            let own = Reservation(.tenant(record.name), permille: record.options.permille)
            if let more = try? Reservations(result.list + [own]) { result = more } else { unfit.append(record.name) }
        }
        return (result, unfit)
    }

    /// The reservations that the stores follow. What no explicit one takes is divided evenly among the applications, their
    /// sessions, and all other keys. Unused memory is lent in proportion, so these default shares act as weights.
    package func adding(_ applications: ApplicationList) -> Reservations {
        let explicit = addingExplicit(of: applications).list
        let wanted = applications.oldestFirst.map { record -> [Reservation.Keys] in
            let hasSessionShare = record.options.sessions != .all && permille(of: .sessions) == nil
            let keys = [.tenant(record.name)] + (hasSessionShare ? [Reservation.Keys.tenantSessions(record.name)] : [])
            return keys.filter { explicit.permille(of: $0) == nil }
        }
        // The other keys get a weight for themselves, and those of the applications without a share.
        let free = Reservation.whole - explicit.permille
        let weight = max(1, free / (1 + wanted.joined().count))
        let defaults = wanted.prefix(Self.protectedMax).joined().filter { keys in
            // The setting promises its share to all keys of a tenant, so its sessions do not move to a smaller one.
            if case .tenantSessions(let name) = keys { weight >= permille(of: .tenant(name)) ?? 0 } else { true }
        }
        let shares = defaults.prefix((free - 1) / weight).map { Reservation($0, permille: weight, isDefault: true) }
        guard let all = try? Reservations(explicit.list + shares) else {
            preconditionFailure("\(shares) do not fit beside \(explicit.text)")
        }
        return all
    }

    package func permille(of keys: Reservation.Keys) -> Int? { list.first { $0.keys == keys }?.permille }
}

extension ApplicationList {
    fileprivate var oldestFirst: [ApplicationRecord] { existing.sorted { ($0.added, $0.name) < ($1.added, $1.name) } }
}
