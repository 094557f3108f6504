import CacheNode
import CacheStore
import Glibc
import HengeCommands
import Membership
import NodeRuntime
import Persistence
import Settings

extension RuntimeConfiguration {
    /// Adds the disk tier, if the settings have one.
    mutating func addDisk(_ settings: NodeSettings) throws(CommandError) {
        guard let path = settings.disk.file else { return }
        let memoryBytes = settings.memoryBytes - settings.withheldBytes
        var disk = DiskConfiguration(
            sizeBytes: settings.disk.sizeBytes,
            memoryBytes: memoryBytes,
            itemBytesMax: settings.itemBytesMax
        )
        if let geometry = DiskFile.geometry(at: path, owner: own.id),
            let kept = disk.keeping(geometry, sizeBytes: settings.disk.sizeBytes), kept.memoryBytes <= memoryBytes / 2
        {
            disk = kept
        }
        guard disk.memoryBytes <= memoryBytes / 2 else {
            throw CommandError(
                .usage,
                """
                disk.size \(Units.text(bytes: settings.disk.sizeBytes)) needs \(disk.memoryBytes >> 20)MiB of memory for \
                tables and buffers, which is more than half of the store's \(memoryBytes >> 20)MiB: raise --memory, or \
                lower disk.size
                """
            )
        }
        (disk.itemBytesMin, disk.writeBudgetBytes) = (settings.disk.itemBytesMin, settings.disk.writeBudgetBytes)
        dataPlane.lookupMilliseconds = settings.disk.readTimeoutMilliseconds
        // Tests use these two variables to put every item on the disk, and to do without AIO.
        disk.demotesAfterMilliseconds = Self.variable("_HENGE_DISK_AFTER_MS").flatMap { UInt32($0) }.map { UInt64($0) }
        allowsAIO = Self.variable("_HENGE_DISK_IO") != "threads"
        self.disk = disk
    }

    static func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
}
