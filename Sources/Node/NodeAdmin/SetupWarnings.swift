import AdminServer
import Startup

/// The warnings of `henge doctor` about the files and settings of all members.
enum SetupWarnings {
    /// One sentence for each distinct warning, with the members that have it.
    static func merged(_ reports: [SettingsReport]) -> [String] {
        var groups: [(text: String, names: [String])] = []
        for report in reports.sorted(by: { $0.node < $1.node }) {
            for text in report.warnings ?? [] {
                if let index = groups.firstIndex(where: { $0.text == text }) {
                    groups[index].names.append(report.node)
                } else {
                    groups.append((text, [report.node]))
                }
            }
        }
        // Then the bundle in the operator's directory is current.
        groups.removeAll { $0.text == RunningSettings.outdatedBundleWarning && $0.names.count < reports.count }
        return groups.map { text, names in "\(NameList.text(names)): \(text)" }
    }
}
