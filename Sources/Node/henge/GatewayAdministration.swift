import AdminServer
import NodeRuntime
import SystemdSupport

/// The admin port's view of a gateway.
struct GatewayAdministration: ProcessAdministration {
    let gateway: Gateway
    let status: GatewayStatus
    let running: RunningSettings
    let restart: GatewayRestart
    let writer: LogWriter

    var asNode: (any NodeAdministration)? { nil }

    func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport {
        try await restart.start(request)
    }

    func settings() async -> SettingsReport { running.report }

    func tasks(_ reach: Reach) async -> TaskList { TaskList(tasks: restart.tasks) }

    func log() async -> LogReport { LogReport(node: gateway.shared.configuration.name, lines: writer.tail) }

    func reload() async throws(AdministrationError) -> ReloadReport {
        try await running.reload(adoptedBy: gateway.adopt)
    }

    func metrics() async -> String { Metrics.text(ofGateway: gateway.shared, status.condition) }

    func liveness() async -> Bool { await gateway.shared.isLively() }

    func readiness() async -> Readiness { status.readiness }
}
