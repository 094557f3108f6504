import Glibc

/// Tells whether paths are stored on the same device.
enum BlockDevice {
    /// Partitions count as their disk. False if that is not known.
    static func isShared(by first: String, and second: String) -> Bool {
        guard let device = name(of: first) else { return false }
        return device == name(of: second)
    }

    /// The disk's directory in sysfs, or the device number of a file system that has none.
    private static func name(of path: String) -> String? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        // The macros major(3) and minor(3), which Swift does not import.
        let device = UInt64(status.st_dev)
        let major = (device >> 8) & 0xfff | (device >> 32) & 0xffff_f000
        let minor = device & 0xff | (device >> 12) & 0xffff_ff00
        let entry = "/sys/dev/block/\(major):\(minor)"
        let isPartition = access(entry + "/partition", F_OK) == 0
        guard let disk = realpath(isPartition ? entry + "/.." : entry, nil) else { return "\(device)" }
        defer { free(disk) }
        return String(cString: disk)
    }
}
