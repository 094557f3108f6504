package import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
package import NodeRuntime
import Reactor
package import Restarts
package import Startup
package import SystemdSupport

/// The admin port's view of a gateway.
package struct GatewayAdministration: MonitoredProcess {
    let gateway: Gateway
    let status: GatewayStatus
    let running: RunningSettings
    let restarts: OwnRestarts
    let writer: LogWriter

    package init(
        gateway: Gateway,
        status: GatewayStatus,
        running: RunningSettings,
        restarts: OwnRestarts,
        writer: LogWriter
    ) {
        (self.gateway, self.status, self.running) = (gateway, status, running)
        (self.restarts, self.writer) = (restarts, writer)
    }

    package var asNode: (any NodeAdministration)? { nil }

    package func addHandlers(to routes: inout RouteHandlers) {
        GatewayInspection(gateway, tenant: nil).addHandlers(to: &routes)
        routes.add(api.tasks) { _ in TaskList(tasks: restarts.all) }
        routes.add(api.log) { _ in LogReport(node: gateway.shared.configuration.name, lines: writer.tail) }
        routes.add(api.doctor) { _, _ in runDoctorCheck() }
        routes.add(api.settings) { _ in running.report() }
        routes.add(api.reload) { _, _ in try await running.reload(adoptedBy: gateway.adopt) }
        routes.add(api.restart) { try await restart($0.request(by: $1.caller)) }
    }

    private func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport {
        guard !request.isAll, request.node == nil || request.node == gateway.shared.configuration.name else {
            throw .refused(check: "restart", detail: "a gateway can only restart itself; ask a node to restart nodes")
        }
        return try await restarts.start(request)
    }

    private func runDoctorCheck() -> DoctorReport {
        let (settings, readiness) = (running.report(), status.readiness)
        let findings = readiness.reasons.prefix(readiness.ready ? 0 : 1).map { reason in
            DoctorReport.Finding(
                check: DoctorFinding.Check.service.rawValue,
                member: nil,
                text: "\(settings.node) does not serve (\(reason)): run 'henge doctor' on a node"
            )
        }
        var report = DoctorReport(node: settings.node, settings: "of a gateway", members: [], findings: findings)
        let warnings = faults().map(\.summary) + status.problemTexts + (settings.warnings ?? [])
        if !warnings.isEmpty { report.warnings = warnings }
        if let obstacle = gateway.shared.localReadObstacle {
            let own = LocalReadSurvey.Process(name: settings.node, isGateway: true, obstacle: obstacle.rawValue)
            report.withoutLocalReads = LocalReadSurvey.gaps(of: [own])
        }
        return report
    }

    /// The faults of this gateway's clients in the last 10 to 20 seconds.
    private func faults() -> [TenantFault] {
        let (names, host) = (gateway.shared.clientTenants, gateway.shared.configuration.name)
        let recent = gateway.shared.tenantRegister.withState { $0.ledger.recent(now: SystemClock.monotonic()) }
        var faults: [TenantFault] = []
        for (key, counts) in recent.counts {
            guard let tenant = names[key.tenant] else { continue }
            faults += counts.faultCauses.map { TenantFault(tenant: tenant, cause: $0, hosts: [host]) }
        }
        return TenantFault.sum(faults)
    }

    package func metrics() async -> String {
        Metrics.text(ofGateway: gateway.shared, status.condition)
            + Metrics.unusableFiles.text(running.unusableFileCount)
    }

    package func liveness() async -> Bool { await gateway.shared.isLively() }

    package func readiness() async -> Readiness { status.readiness }
}
