package import ClusterCore

/// An operator's change of one application.
package struct ApplicationChange: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        case add(ApplicationRecord.Access, port: UInt16)
        case set
        case remove
    }

    package let name: String
    package let action: Action
    /// Nil keeps an option as it is.
    package var permille: Int?
    package var sessions: TenantSessions?
    package var cacheAside: [String]?

    package init(_ action: Action, _ name: String) { (self.action, self.name) = (action, name) }

    /// The application's record after the change.
    ///
    /// - Parameter reservations: the cluster's setting.
    func record(
        in list: ApplicationList,
        reservations: Reservations,
        unixMilliseconds: UInt64
    ) throws(AdminRefusal) -> ApplicationRecord {
        var record = list[name] ?? ApplicationRecord(takingOver: name)
        switch action {
        case .add(let access, let port):
            if list[name]?.exists == true {
                throw .application("the application \(name) exists: change it with 'henge app set', or remove it first")
            }
            if let obstacle = list.obstacle(toAdding: name) { throw .application(obstacle) }
            // The tenant may have items even if no removal is known, for example those of a hand-written user.
            record.add(access, flushes: true, unixMilliseconds: unixMilliseconds)
            record.port = port
        case .set where list[name]?.exists != true, .remove where list[name] == nil:
            throw .application("the cluster has no application '\(name.prefix(63))': see 'henge app list'")
        case .set: break
        case .remove: record.remove(unixMilliseconds: unixMilliseconds)
        }
        var options = record.options
        (options.permille, options.sessions) = (permille ?? options.permille, sessions ?? options.sessions)
        options.cacheAside = cacheAside ?? options.cacheAside
        if options.sessions == .all, !options.cacheAside.isEmpty {
            throw .application("cache-aside leaves sessions out: set either --sessions all or --cache-aside")
        }
        record.set(options, unixMilliseconds: unixMilliseconds)
        try checkLimits(from: list, to: ApplicationList(list.records + [record]), reservations)
        return record
    }

    private func checkLimits(
        from old: ApplicationList,
        to new: ApplicationList,
        _ reservations: Reservations
    ) throws(AdminRefusal) {
        let prefixBytes = new.records.flatMap(\.options.sessions.prefixes).reduce(0) { $0 + $1.utf8.count }
        if sessions?.prefixes.isEmpty == false, prefixBytes > TenantSessions.totalBytesMax {
            throw .application(
                """
                the session prefixes of all applications would have more than \(TenantSessions.totalBytesMax) bytes: use \
                fewer or shorter ones, or put common ones into sessions.prefixes
                """
            )
        }
        let protectedMax = CacheAsideSettings.tenantPrefixesMax
        if cacheAside?.isEmpty == false, new.cacheAside.flatMap(\.prefixes).count > protectedMax {
            throw .application("all applications together may have \(protectedMax) cache-aside prefixes: use fewer")
        }
        guard let permille, permille > 0 else { return }
        if reservations.permille(of: .tenant(name)) != nil {
            throw .application("store.reserve has a share for tenant:\(name), which takes precedence: change it there")
        }
        let (before, after) = (reservations.addingExplicit(of: old), reservations.addingExplicit(of: new))
        guard after.unfit.contains(where: { $0 == name || !before.unfit.contains($0) }) else { return }
        let least = Reservation.percent(Reservation.permilleMin)
        throw .application(
            """
            \(Reservation.percent(permille)) cannot be reserved: at most \(Reservations.countMax) reservations of at least \
            \(least) each must leave \(least) for all other keys, and the cluster has \
            \(before.list.isEmpty ? "none" : before.list.text)
            """
        )
    }
}
