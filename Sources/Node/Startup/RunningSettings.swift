import Accounts
package import AdminServer
import CacheStore
import ClusterControl
package import ClusterCore
import Dispatch
package import Encryption
package import HengeCommands
package import Logging
package import NodeRuntime
package import Persistence
import Release
package import Settings
import Synchronization
package import SystemdSupport
import TLS

/// The settings and access files of a running node or gateway.
///
/// A reload is atomic: if anything is invalid, nothing changes. Between reloads, each changed file is adopted by itself.
package final class RunningSettings: Sendable {
    private struct State {
        var resolved: ResolvedSettings
        /// The effective settings, as the node adjusted them at its start.
        var settings: NodeSettings
        /// See `ChangeableSettings`.
        var commonSettings: String
        var access: AccessFiles
        var settingsFiles: SettingsWatch
        var keyFile: KeyFileWatch
        /// See `LiveSettings.isIsolated`.
        var isIsolated: Bool

        /// Returns the keys whose values have changed, and those that wait for a restart.
        mutating func takeLive(from newer: ResolvedSettings) -> (taken: [String], waiting: [String]) {
            settings.takeLive(from: newer.settings)
            return resolved.takeLive(from: newer)
        }
    }

    /// The result of a reload.
    package struct Change: Sendable {
        package var live: LiveSettings
        var report: ReloadReport
    }

    package static let outdatedBundleWarning = """
        the installed bundle lacks changes of applications or credentials, which a reinstallation of all nodes would undo: run \
        'henge app export', and 'henge setup' with the new node.bundle
        """

    /// Only the queue of `poller` changes it.
    private let state: Mutex<State>
    private let clientPlaces: [ClientPlace]
    private let hasClusterKey: Bool
    private let defaultListener: DefaultListener?
    /// See `DefaultListener.advice`.
    package let listenerAdvice: String?
    private let installed: InstalledProgram
    private let gate: AdminGate
    private let writer: LogWriter
    private let notifier: ServiceNotifier
    private let logger: Logger
    private let poller: FilePoller

    package init(
        _ resolved: ResolvedSettings,
        plan: StartPlan,
        installedPath: String,
        gate: AdminGate,
        writer: LogWriter,
        notifier: ServiceNotifier,
        logger: Logger
    ) {
        state = Mutex(
            State(
                resolved: resolved,
                settings: plan.settings,
                commonSettings: plan.configuration.live.control.commonSettings,
                access: plan.access,
                settingsFiles: SettingsWatch(startingWith: resolved),
                keyFile: KeyFileWatch(plan.settings.clusterKeyFile),
                isIsolated: plan.configuration.live.isIsolated
            )
        )
        clientPlaces = plan.configuration.clientPlaces
        hasClusterKey = plan.configuration.keyRing != nil
        (defaultListener, listenerAdvice) = (plan.defaultListener, plan.listenerAdvice)
        installed = InstalledProgram(path: installedPath)
        poller = FilePoller(logger: logger)
        self.gate = gate
        self.writer = writer
        self.notifier = notifier
        self.logger = logger
    }

    /// Each setting with its value and its origin, as they are now, and all warnings.
    ///
    /// - Parameter keyRing: the node's present cluster keys.
    package func report(keyRing: [ClusterKeyID] = []) -> SettingsReport {
        let present = state.withLock { $0 }
        var report = SettingsReport(
            node: present.settings.name,
            settings: present.resolved.values(in: present.settings).map {
                .init(key: $0.key, value: $0.value, origin: $0.origin)
            }
        )
        let open = OpenPorts.warnings(
            clientPlaces,
            users: present.access.local.users(under: present.access.list),
            verifiesClients: present.settings.tlsClientAuthority != nil,
            tenants: present.settings.tenantListeners.map(\.tenant)
        )
        var warnings = fileWarnings + present.keyFile.warnings(keyRing: keyRing) + open
        warnings += OpenPorts.warnings(ofGateway: present.settings)
        if present.access.local.isBundleOutdated(by: present.access.list) {
            warnings.append(Self.outdatedBundleWarning)
        }
        if let listenerAdvice { warnings.append(listenerAdvice) }
        if let warning = installed.warning() { warnings.append(warning) }
        if !warnings.isEmpty { report.warnings = warnings }
        return report
    }

    /// Unusable files, certificates that expire soon, and settings that are not in effect yet.
    private var fileWarnings: [String] {
        state.withLock { $0.access.warnings + $0.settingsFiles.warnings }
    }

    /// How many changed files cannot be used.
    package var unusableFileCount: Int {
        state.withLock { $0.access.unusableCount + [$0.settingsFiles.isUnusable, $0.keyFile.isUnusable].count { $0 } }
    }

    package var sessions: SessionPrefixes { state.withLock { $0.settings.sessions } }

    package var savesOnStop: Bool { state.withLock { $0.settings.savesOnStop } }

    /// A hash of the settings that should be equal on all nodes. It omits the version, which differs in an upgrade.
    package var comparedHash: UInt64 {
        let words = state.withLock { $0.commonSettings }.split(separator: " ").filter { !$0.hasPrefix("version=") }
        return KeyHash.hash(Array(words.joined(separator: " ").utf8))
    }

    /// Reloads the settings file and the files that it names, and reports that to the log and the service manager.
    package func reload(_ done: @escaping @Sendable (Result<Change, CommandError>) -> Void) {
        poller.queue.async { [self] in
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
    package func reload(
        adoptedBy adopt: @escaping @Sendable (LiveSettings) -> Void
    ) async throws(AdministrationError) -> ReloadReport {
        let result = await withCheckedContinuation { continuation in
            reload { result in
                if case .success(let change) = result { adopt(change.live) }
                continuation.resume(returning: result)
            }
        }
        switch result {
        case .success(let change): return change.report
        case .failure(let error):
            throw .refused(check: "settings", detail: "reload failed, settings unchanged: \(error)")
        }
    }

    /// Adopts changed files until it is cancelled.
    package func watchFiles(adoptedBy adopt: @escaping @Sendable (LiveSettings) -> Void) async {
        await poller.run { [self] in
            var next = state.withLock { $0 }
            var adopted = next.access.adoptChanges()
            next.keyFile.poll()
            if let newer = next.settingsFiles.poll(next.resolved) {
                if newer.isAppliedOnChange, !next.takeLive(from: newer).taken.isEmpty {
                    adopted += [newer.flags.file].compactMap { $0 }
                    warnOfPrefixes(in: next.settings)
                }
                next.settingsFiles.compare(next.resolved, with: newer)
            }
            if adopted.isEmpty { state.withLock { $0 = next } } else { adopt(commit(next)) }
            poller.noteAdoption(of: adopted)
            return fileWarnings + next.keyFile.warnings(keyRing: [])
        }
    }

    /// See `AccessFiles.authority`.
    package var authority: String? { state.withLock { $0.access }.authority }

    /// Keeps the tokens and the certificate as the cluster's list has them. Call it before the admin port opens.
    ///
    /// - Parameter file: where a gateway keeps its list.
    package func followList(
        of shared: SharedState,
        savingTo file: ApplicationsFile? = nil,
        adoptedBy adopt: @escaping @Sendable (LiveSettings) -> Void
    ) {
        shared.observeAccess { [self] tokens, list in
            gate.adopt(tokens)
            poller.queue.async { [self] in
                var next = state.withLock { $0 }
                guard next.access.list != list else { return }
                next.access.follow(list)
                adopt(commit(next))
                do {
                    try file?.save(list)
                } catch {
                    logger.notice("cannot save the users; set a writable data-dir", metadata: ["error": "\(error)"])
                }
            }
        }
    }

    private func readAgain() throws(CommandError) -> Change {
        var next = state.withLock { $0 }
        next.settingsFiles = SettingsWatch(next.resolved)
        let newer = try SettingsWatch.readAgain(next.resolved)
        let first = next.resolved.takeFirstUsersFile(from: newer)
        if !first.isEmpty { next.settings.usersFile = newer.settings.usersFile }
        let (taken, waiting) = next.takeLive(from: newer)
        next.access = try AccessFiles(
            next.settings,
            settingsPath: next.resolved.flags.file,
            listener: defaultListener,
            list: next.access.list
        )
        if !first.isEmpty, !next.isIsolated, !next.settings.isGateway { next.isIsolated = try isolates(next.settings) }
        // Nothing can fail from here on.
        next.settingsFiles.compare(next.resolved, with: newer)
        next.keyFile = KeyFileWatch(next.settings.clusterKeyFile)
        let live = commit(next)
        warnOfPrefixes(in: next.settings)
        let report = ReloadReport(
            node: next.settings.name,
            applied: first + taken,
            read: next.access.names,
            restart: waiting
        )
        return Change(live: live, report: report)
    }

    /// Whether a first users file isolates the node. Throws if that would cut off a member or a gateway.
    private func isolates(_ settings: NodeSettings) throws(CommandError) -> Bool {
        let isolates = try ClusterSecurity.isIsolated(settings, hasKey: hasClusterKey) { () throws(CommandError) in
            try DirectoryContents(reading: settings.dataDirectory)
        }
        if isolates { try ClusterSecurity.requireNoPeers(settings) }
        return isolates
    }

    /// Puts a state into effect, except in the threads that get the result.
    private func commit(_ next: State) -> LiveSettings {
        gate.adopt(certificates: next.access.adminCertificates)
        if next.settings.restrictsClients { gate.hideKeys() }
        writer.level = next.settings.logLevel.level
        var live = Self.live(next.settings, next.resolved, next.access)
        live.isIsolated = next.isIsolated
        state.withLock { [live] in
            $0 = next
            $0.commonSettings = live.control.commonSettings
        }
        return live
    }

    private func warnOfPrefixes(in settings: NodeSettings) {
        for warning in PrefixAdvice.warnings(for: settings.cacheAside) { logger.warning("\(warning)") }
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
        live.certificates = access.certificates
        (live.control.access, live.gatewayKey) = (access.local, access.gatewayKey)
        live.control.rereplicationDelayMilliseconds = UInt64(settings.rereplicationDelaySeconds) * 1000
        if !resolved.hasDefaultRereplicationDelay { live.control.roomWaitMilliseconds = 0 }
        live.control.finalizeDelayMilliseconds = UInt64(settings.finalizeDelaySeconds) * 1000
        if settings.forgetAfterSeconds > 0 {
            live.control.forgetAfterMilliseconds = UInt64(settings.forgetAfterSeconds) * 1000
        }
        live.control.rebalanceBytesPerSecond = settings.rebalanceBytesPerSecond
        live.control.stopDelayMilliseconds = UInt64(settings.stopDelaySeconds) * 1000
        live.control.savesOnStop = settings.savesOnStop
        if settings.compression != .off {
            // Tests use this variable to compress every item.
            let mode: CompressionMode =
                RuntimeConfiguration.variable("_HENGE_COMPRESS_ALL") == nil ? .whenFull : .always
            live.control.compression = CompressionSetting(mode, isAutomatic: settings.compression == .auto)
        }
        live.control.replicas = settings.replicas
        live.control.partition = settings.partition
        live.control.fenceDelayMilliseconds = settings.fenceDelayMilliseconds
        live.control.hasShortUniques = settings.casBits != .long
        live.control.cacheAside = settings.cacheAside
        (live.control.sessions, live.control.afterOutage) = (settings.sessions, settings.afterOutage)
        live.control.reservations = settings.reservations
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
        if let users = access.fileInUse(.user) {
            commonSettings.append("users-file=\(String(users.digest, radix: 16))")
        }
        if let tokens = access.fileInUse(.token) {
            commonSettings.append("tokens-file=\(String(tokens.digest, radix: 16))")
        }
        if let keys = access.fileInUse(.gatewayKey)?.credentials.gatewayKeys {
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
