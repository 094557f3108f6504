import CacheNode
import CacheStore
import ClusterCore
import Glibc
package import HengeCommands
package import Logging
import Membership
package import NodeRuntime
import Reactor

/// The steps of a start that concern the disk tier.
package struct DiskOpener {
    private let configuration: RuntimeConfiguration
    private let logger: Logger

    package init(_ configuration: RuntimeConfiguration, logger: Logger) {
        (self.configuration, self.logger) = (configuration, logger)
    }

    /// Opens the file and starts its threads. Call it before the data directory is changed, because it may refuse the start.
    ///
    /// - Returns: nil without a disk tier.
    package func open(
        _ file: DiskFile?,
        beside dataDirectory: String,
        after manifest: RestartManifest?
    ) throws(CommandError) -> DiskTier? {
        guard let file, let disk = configuration.disk else {
            if let inherited = manifest?.diskFile { close(inherited) }
            return nil
        }
        // As a parent of the file's directory, it would be created for everybody to read.
        if file.path.hasPrefix(dataDirectory + "/") { try? WholeFile.makeDirectory(dataDirectory, mode: 0o700) }
        let opened = try file.open(inherited: manifest?.diskFile, allocates: manifest == nil)
        warnOfLimits(of: opened, disk)
        let events = DiskEventLog(of: opened, disk, logger: logger)
        do throws(SystemError) {
            return try DiskTier(
                disk,
                owner: configuration.own.id,
                file: opened,
                allowsAIO: configuration.allowsAIO,
                report: events.log
            )
        } catch {
            throw CommandError(.failed, "\(error)")
        }
    }

    private func warnOfLimits(of file: BlockFile, _ disk: DiskConfiguration) {
        let remedy = "stop the node and delete the file, which discards its items"
        if !file.overwriteInPlace() {
            logger.warning(
                "the disk tier's file lacks btrfs's NOCOW attribute, so its writes fail if the file system is nearly full",
                metadata: ["path": "\(file.path)", "remedy": "\(remedy)"]
            )
        }
        guard disk.recordBytesMax < configuration.itemBytesMax else { return }
        logger.warning(
            "the largest items do not fit into the disk tier, and are evicted from memory instead",
            metadata: [
                "limit": "\(disk.recordBytesMax >> 10)KiB",
                "remedy": "make disk.size 64 times and store.memory 8 times store.max-item-size; then \(remedy)",
            ]
        )
    }

    /// Fills a blank store with what the file has of this node. A primary has to confirm those items before they are served.
    ///
    /// - Parameter progress: called again and again while the file is read.
    package func recover(_ store: inout StoreOpener.Opened, from tier: DiskTier?, progress: () -> Void) {
        guard let tier, store.kept == nil, let arena = store.arena else { return }
        let began = SystemClock.monotonic()
        let recovered = StoreCheckpoint.recover(
            from: tier.log,
            to: arena,
            configuration.store,
            shardCount: store.layout.shardCount,
            progress: progress
        )
        guard let recovered else { return }
        store.layout = recovered.image.layout
        store.kept = Inheritance.Store(origin: recovered.origin, validUntil: .distantFuture) { recovered }
        logger.notice(
            "found items in the disk tier; the node keeps those that their primaries confirm",
            metadata: [
                "items": "\(recovered.image.itemCount)",
                "milliseconds": "\(SystemClock.monotonic().milliseconds(since: began))",
            ]
        )
    }
}
