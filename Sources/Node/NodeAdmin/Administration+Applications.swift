import Accounts
import AdminServer
import ClusterControl
import ClusterCore
import Membership
import NodeRuntime
import Settings
import Startup

// The routes that list, change and export the applications.

extension Administration {
    /// The gateways of `henge app add` have ports from so far above the cluster port. Those of `henge init` begin just
    /// above that port.
    private static let portOffset = 1009

    func applications() async throws(AdministrationError) -> ApplicationReports {
        let view = try await node.awaitList()
        let shares = view.reserved.adding(view.list)
        return ApplicationReports(view.list.records.map { report($0, view, shares) }.filter { $0.state != .removed })
    }

    func exportApplications() async throws(AdministrationError) -> ExportedApplications {
        guard await node.snapshot()?.hasLease == true else {
            throw .unavailable("\(nodeSettings.name) has no quorum, so its list may be outdated: run 'henge status'")
        }
        let list = try await node.awaitList().list
        guard list.hasBegun || !node.shared.localAccess.isFromInit else {
            throw .refused(
                check: "application",
                detail: "the cluster has no credentials to export before 'henge upgrade finalize'"
            )
        }
        let part = ApplicationList(list.records, credentials: list.credentials.filter { $0.kind != .certificate })
        return ExportedApplications(cluster: nodeSettings.clusterName, records: part.text)
    }

    /// Returns when the change is complete, or after `ApplicationRequest.secondsMax` with the state that it has then.
    func change(
        _ action: ApplicationRequest.Action,
        _ request: ApplicationRequest
    ) async throws(AdministrationError) -> ApplicationOutcome {
        let isDryRun = request.dryRun == true
        let change = try await parsed(action, request)
        let record = try await node.changeList { plane, now throws(AdminRefusal) in
            try plane.change(change, isDryRun: isDryRun, now: now)
        }
        var view = try await node.awaitList { isDryRun || !$0.pending.contains(record.name) }
        view.list.merge(record)
        guard let result = view.list[record.name], (result.added, result.removed) == (record.added, record.removed)
        else {
            throw .unavailable("another change of \(record.name) has overtaken this one: see 'henge app list'")
        }
        let own = node.shared.configuration.own.cluster.description
        var outcome = ApplicationOutcome(
            report(result, view, view.reserved.adding(view.list)),
            cluster: nodeSettings.clusterName,
            seeds: nodeSettings.seeds.isEmpty ? [own] : nodeSettings.seeds.map(\.description),
            authority: running.authority
        )
        outcome.sendsUsers = await node.snapshot().map { $0.upgrade.version >= .seventh }
        return outcome
    }

    private func report(
        _ record: ApplicationRecord,
        _ view: ApplicationView,
        _ shares: Reservations
    ) -> ApplicationReport {
        let isPending = view.pending.contains(record.name)
        var report = ApplicationReport(
            name: record.name,
            state: record.exists ? (isPending ? .changing : .active) : (isPending ? .removing : .removed)
        )
        if record.added > ApplicationRecord.takeoverStamp { report.addedUnixMilliseconds = record.added }
        if record.port > 0 { report.port = Int(record.port) }
        (report.allSessions, report.sessionPrefixes) = (
            record.options.sessions == .all, record.options.sessions.prefixes
        )
        if !record.options.cacheAside.isEmpty { report.cacheAside = record.options.cacheAside }
        // A disk tier suspends all reservations. A witness has no store that would show it.
        guard nodeSettings.isWitness || node.shared.reservationReports.count > 0 else { return report }
        func share(_ keys: Reservation.Keys) -> Double? {
            shares.permille(of: keys).map { Double($0) / Double(Reservation.whole) }
        }
        (report.share, report.sessionShare) = (share(.tenant(record.name)), share(.tenantSessions(record.name)))
        report.reserved = shares.list.contains { $0.keys == .tenant(record.name) && !$0.isDefault }
        return report
    }

    // MARK: - Requests

    private func parsed(
        _ action: ApplicationRequest.Action,
        _ request: ApplicationRequest
    ) async throws(AdministrationError) -> ApplicationChange {
        if let problem = ApplicationRecord.problem(name: request.name) { throw .malformed(problem) }
        var change =
            switch action {
            case .add: ApplicationChange(try addition(request, to: try await node.awaitList().list), request.name)
            case .set: ApplicationChange(.set, request.name)
            case .remove: ApplicationChange(.remove, request.name)
            }
        do throws(SettingsError) {
            if let text = request.sessions { change.sessions = try ApplicationOptions.sessions(text) }
            if let text = request.cacheAside { change.cacheAside = try ApplicationOptions.cacheAside(text) }
            if let text = request.reserve { change.permille = try ApplicationOptions.permille(text) }
        } catch {
            throw .malformed(error.description)
        }
        if action == .add, request.flush != true, node.shared.applications[request.name]?.exists != true {
            try await tenantReporter.requireNoItems(of: request.name)
        }
        return change
    }

    private func addition(
        _ request: ApplicationRequest,
        to list: ApplicationList
    ) throws(AdministrationError) -> ApplicationChange.Action {
        let name = request.name
        func parsed(_ line: String?, _ kind: CredentialRecord.Kind) -> [CredentialRecord] {
            ((try? kind.parse(line ?? "")) ?? []).filter { $0.name == name && $0.scope == name }
        }
        guard let user = parsed(request.user, .user).first, [user].users.loginBytes <= PasswordHash.usualMemoryBytes,
            let key = parsed(request.gatewayKey, .gatewayKey).first
        else {
            throw .malformed(
                "'user' and 'gatewayKey' must be lines of the two files, with \(name) as name and as tenant"
            )
        }
        guard let users = node.shared.users, node.shared.activeKey != nil else {
            throw .refused(
                check: "application",
                detail: "applications need client.users-file and a cluster key on all nodes; 'henge init' sets both up"
            )
        }
        // The addition would flush a hand-written tenant, or lose against its user.
        let tenant = node.shared.tenantNames[StoredKey.number(ofTenant: name)]
        if list[name]?.exists != true, users[name] != nil || (list[name] == nil && tenant != nil) {
            throw .refused(
                check: "application",
                detail:
                    "the credentials or listeners of \(nodeSettings.name) have a user or tenant \(tenant ?? name): choose another name"
            )
        }
        guard tenant != nil || users.tenants.count < Users.tenantsMax else {
            throw .refused(
                check: "application",
                detail: "the cluster has the most tenants, \(Users.tenantsMax): remove one"
            )
        }
        guard let port = (request.port ?? freePort(for: name, in: list)).flatMap(UInt16.init(exactly:)), port > 0,
            port < .max
        else { throw .malformed("the gateways need a port from 1 to \(UInt16.max - 1): pass one with --port") }
        return .add(ApplicationRecord.Access(users: [user.line], gatewayKeys: [key.line]), port: port)
    }

    /// A gateway has its admin port after its client port. No name gets the ports of another, even after its removal.
    private func freePort(for name: String, in list: ApplicationList) -> Int? {
        if let port = list[name]?.port, port > 0 { return Int(port) }
        let taken = Set(list.records.flatMap { [Int($0.port), Int($0.port) + 1] })
        return stride(from: Int(nodeSettings.clusterListen.port) + Self.portOffset, to: Int(UInt16.max), by: 2)
            .first { !taken.contains($0) && !taken.contains($0 + 1) }
    }
}
