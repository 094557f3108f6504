package import AdminServer
package import NodeRuntime
package import Restarts
package import Startup
package import SystemdSupport

/// The admin port's view of a gateway.
package struct GatewayAdministration: ProcessAdministration {
    let gateway: Gateway
    let status: GatewayStatus
    let running: RunningSettings
    let restart: GatewayRestart
    let writer: LogWriter

    package init(
        gateway: Gateway,
        status: GatewayStatus,
        running: RunningSettings,
        restart: GatewayRestart,
        writer: LogWriter
    ) {
        (self.gateway, self.status, self.running) = (gateway, status, running)
        (self.restart, self.writer) = (restart, writer)
    }

    package var asNode: (any NodeAdministration)? { nil }

    package func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport {
        try await restart.start(request)
    }

    package func settings() async -> SettingsReport { running.report }

    package func tasks(_ reach: Reach) async -> TaskList { TaskList(tasks: restart.tasks) }

    package func log() async -> LogReport { LogReport(node: gateway.shared.configuration.name, lines: writer.tail) }

    package func reload() async throws(AdministrationError) -> ReloadReport {
        try await running.reload(adoptedBy: gateway.adopt)
    }

    package func metrics() async -> String { Metrics.text(ofGateway: gateway.shared, status.condition) }

    package func liveness() async -> Bool { await gateway.shared.isLively() }

    package func readiness() async -> Readiness { status.readiness }
}
