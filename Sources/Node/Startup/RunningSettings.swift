import Accounts
package import AdminServer
import CacheStore
import ClusterControl
import ClusterCore
import Dispatch
import Encryption
package import HengeCommands
package import Logging
package import NodeRuntime
import Release
package import Settings
import Synchronization
package import SystemdSupport
import TLS

/// A running node's settings. A reload is atomic: if anything is invalid, nothing changes.
package final class RunningSettings: Sendable {
    private struct State {
        var resolved: ResolvedSettings
        /// The effective settings, as the node adjusted them at its start.
        var settings: NodeSettings
        /// See `ChangeableSettings`.
        var commonSettings: String
    }

    /// The result of a reload.
    package struct Change: Sendable {
        package var live: LiveSettings
        var report: ReloadReport
    }

    private let state: Mutex<State>
    private let gate: AdminGate
    private let writer: LogWriter
    private let notifier: ServiceNotifier
    private let logger: Logger
    /// Disks may be slow.
    private let disk = DispatchQueue(label: "henge.settings")

    package init(
        _ resolved: ResolvedSettings,
        as settings: NodeSettings,
        commonSettings: String,
        gate: AdminGate,
        writer: LogWriter,
        notifier: ServiceNotifier,
        logger: Logger
    ) {
        state = Mutex(State(resolved: resolved, settings: settings, commonSettings: commonSettings))
        self.gate = gate
        self.writer = writer
        self.notifier = notifier
        self.logger = logger
    }

    /// Each setting with its value and its origin, as they are now.
    package var report: SettingsReport {
        let (name, values) = state.withLock { ($0.settings.name, $0.resolved.values(in: $0.settings)) }
        return SettingsReport(
            node: name,
            settings: values.map { .init(key: $0.key, value: $0.value, origin: $0.origin) }
        )
    }

    package var savesOnStop: Bool { state.withLock { $0.settings.savesOnStop } }

    /// A hash of the settings that should be equal on all nodes. It omits the version, which differs in an upgrade.
    package var comparedHash: UInt64 {
        let words = state.withLock { $0.commonSettings }.split(separator: " ").filter { !$0.hasPrefix("version=") }
        return KeyHash.hash(Array(words.joined(separator: " ").utf8))
    }

    /// Reloads the settings file and the files that it names, and reports that to the log and the service manager.
    package func reload(_ done: @escaping @Sendable (Result<Change, CommandError>) -> Void) {
        disk.async { [self] in
            notifier.reloading()
            let result = Result { () throws(CommandError) in try readAgain() }
            done(result)
            switch result {
            case .success(let change): logger.notice("settings reloaded: \(change.report.text)")
            case .failure(let error): logger.error("reload failed, settings unchanged: \(error)")
            }
            notifier.reloaded()
        }
    }

    /// The same for the admin port.
    package func reload(adoptedBy adopt: (LiveSettings) -> Void) async throws(AdministrationError) -> ReloadReport {
        switch await withCheckedContinuation({ continuation in reload { continuation.resume(returning: $0) } }) {
        case .success(let change):
            adopt(change.live)
            return change.report
        case .failure(let error):
            throw .refused(check: "settings", detail: "reload failed, settings unchanged: \(error)")
        }
    }

    private func readAgain() throws(CommandError) -> Change {
        var next = state.withLock { $0 }
        let newer: ResolvedSettings
        do {
            newer = try next.resolved.readAgain { try CommandContext.readFile($0, bytesMax: SettingsFile.bytesMax) }
        } catch {
            throw CommandError(.usage, "\(error)")
        }
        let (taken, waiting) = next.resolved.takeLive(from: newer)
        next.settings.takeLive(from: newer.settings)
        let access = try AccessFiles(next.settings)
        // Nothing can fail from here on.
        gate.adopt(access.tokens, certificates: access.adminCertificates)
        writer.level = next.settings.logLevel.level
        for warning in PrefixAdvice.warnings(for: next.settings.cacheAside) { logger.warning("\(warning)") }
        let live = Self.live(next.settings, next.resolved, access)
        next.commonSettings = live.control.commonSettings
        state.withLock { $0 = next }
        let report = ReloadReport(
            node: next.settings.name,
            applied: taken,
            read: access.names,
            restart: waiting
        )
        return Change(live: live, report: report)
    }

    /// The reloadable settings for the node's threads.
    static func live(
        _ settings: NodeSettings,
        _ resolved: ResolvedSettings,
        _ access: AccessFiles
    ) -> LiveSettings {
        var live = LiveSettings(
            connectionsMax: settings.maxConnections,
            idleTimeoutSeconds: settings.idleTimeoutSeconds
        )
        live.gatewayLinksMax = settings.maxGatewayLinks
        live.users = access.users
        live.certificates = access.certificates
        (live.gatewayKeys, live.gatewayKey) = (access.gatewayKeys, access.gatewayKey)
        live.control.rereplicationDelayMilliseconds = UInt64(settings.rereplicationDelaySeconds) * 1000
        live.control.finalizeDelayMilliseconds = UInt64(settings.finalizeDelaySeconds) * 1000
        live.control.rebalanceBytesPerSecond = settings.rebalanceBytesPerSecond
        live.control.stopDelayMilliseconds = UInt64(settings.stopDelaySeconds) * 1000
        live.control.savesOnStop = settings.savesOnStop
        if settings.compression == .lz4 {
            // Tests use this variable to compress every item.
            live.control.compression = RuntimeConfiguration.variable("_HENGE_COMPRESS_ALL") == nil ? .whenFull : .always
        }
        live.control.replicas = settings.replicas
        live.control.partition = settings.partition
        live.control.fenceDelayMilliseconds = settings.fenceDelayMilliseconds
        live.control.hasShortUniques = settings.casBits == .short
        live.control.cacheAside = settings.cacheAside
        live.control.quarantines = settings.quarantines
        // Earlier releases compare this text as a whole, so its words cannot change.
        var commonSettings = [
            "version=\(Release.version)", "replicas=\(settings.replicas)", "partition=\(settings.partition.rawValue)",
            "gossip=\(settings.gossip.rawValue)", "fill-delay=\(settings.rereplicationDelaySeconds)s",
            // As it was given: a witness needs less.
            "max-item-size=\(resolved.settings.itemBytesMax)",
        ]
        // Earlier releases always use the default, so the text still equals theirs when the values do.
        if settings.fenceDelayMilliseconds != ClusterSettings.defaultFenceDelayMilliseconds {
            commonSettings.append("fence-delay=\(settings.fenceDelayMilliseconds)ms")
        }
        if settings.casBits == .short { commonSettings.append("cas-bits=32") }
        if let users = access.users { commonSettings.append("users-file=\(String(users.digest, radix: 16))") }
        if let tokens = access.tokens { commonSettings.append("tokens-file=\(String(tokens.fileDigest, radix: 16))") }
        if let keys = access.gatewayKeys?.keys {
            // Uses the keys' ids, which reveal nothing secret.
            let lines = keys.map {
                "\(ClusterKey(material: $0.material)?.description ?? "") \($0.tenantsText) \($0.rights)"
            }
            commonSettings.append("gateways-file=\(hexadecimal(KeyHash.hash(Array(lines.sorted().joined().utf8))))")
        }
        live.control.commonSettings = commonSettings.joined(separator: " ")
        live.control.all = resolved.values(in: settings).map { "\($0.key) = \($0.value)" }.joined(separator: "\n")
        live.control.furtherCompared = SettingsTable.all.filter { $0.scope == .compared }.map {
            ComparedSetting(
                key: $0.key,
                defaultValue: $0.show(.example),
                concernsWitnesses: $0.roles.contains(.witness)
            )
        }
        return live
    }
}

extension LogLevel {
    package var level: Logger.Level {
        switch self {
        case .trace: .trace
        case .debug: .debug
        case .info: .info
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        case .critical: .critical
        }
    }
}
