import AdminServer

/// `henge status --watch` on a terminal.
struct StatusWatch: LiveView {
    struct Report: Sendable {
        var status: ClusterStatus
        var contacts: Contacts

        func next(by client: AdminClient) async throws(CommandError) -> Report {
            var contacts = contacts
            return Report(status: try await contacts.status(by: client), contacts: contacts)
        }
    }

    let isWide: Bool
    let unixMilliseconds: () -> UInt64

    func press(_ key: Keystroke) -> Bool { key != .character("q") }

    func lines(_ report: Report, size: Screen.Size) -> [Line] {
        let text = StatusText(status: report.status, now: unixMilliseconds(), columns: size.columns, isWide: isWide)
        return text.lines(rowsMax: size.rows - 1) + [Line("q quit", .faint)]
    }
}
