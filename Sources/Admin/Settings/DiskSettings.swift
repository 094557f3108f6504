/// The settings of the disk tier. A node has the tier if `directory` is set.
package struct DiskSettings: Hashable, Sendable {
    package static let sizeBytesRange = (65 << 20)...(1 << 44)
    /// Long enough for a reboot, which would otherwise have the cluster copy the whole disk.
    static let rereplicationDelaySeconds = 15 * 60
    static let usualFileName = "items"

    package internal(set) var directory: String? {
        didSet { fileName = Self.usualFileName }
    }
    /// Only memcached's `ext_path` chooses another name.
    private var fileName = usualFileName
    /// The most that the file may take; 0 if it is not set.
    package var sizeBytes = 0
    /// Items with smaller values are evicted instead.
    package var itemBytesMin = 256
    package var readTimeoutMilliseconds: UInt64 = 500
    /// Per day; 0 is no limit.
    package var writeBudgetBytes = 0

    package init() {}

    /// The path of the file; nil without the tier.
    package var file: String? { directory.map { $0 + ($0.utf8.last == UInt8(ascii: "/") ? "" : "/") + fileName } }

    mutating func place(in directory: String?, fileName: String?) {
        self.directory = directory
        self.fileName = fileName ?? Self.usualFileName
    }
}
