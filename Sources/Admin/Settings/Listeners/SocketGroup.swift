import Glibc

/// The group of a socket file, whose members may connect.
package struct SocketGroup: Hashable, Sendable, CustomStringConvertible {
    package let id: UInt32

    package init(id: UInt32) { self.id = id }

    /// - Parameter text: a group's name, or its number.
    package init(_ text: String) throws(SettingsError) {
        // To chown(2), the highest number means "unchanged".
        guard let id = getgrnam(text)?.pointee.gr_gid ?? UInt32(text), id != .max else {
            throw SettingsError("there is no group '\(text)': create it, or name another")
        }
        self.id = id
    }

    /// Its name, or else its number.
    package var description: String { getgrgid(id).map { String(cString: $0.pointee.gr_name) } ?? "\(id)" }

    /// Throws if this process cannot give a file to the group.
    package func requireMembership() throws(SettingsError) {
        var groups = [gid_t](repeating: 0, count: Int(max(getgroups(0, nil), 0)))
        let count = getgroups(Int32(groups.count), &groups)
        guard geteuid() == 0 || getegid() == id || groups.prefix(Int(max(count, 0))).contains(id) else {
            throw SettingsError("this user is not in the group \(self): add the user to it, or name another group")
        }
    }
}
