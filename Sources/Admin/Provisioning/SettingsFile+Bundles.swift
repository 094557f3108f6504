import ClusterCore
import Settings

extension SettingsFile {
    /// A host that is large enough for any settings.
    private static let anyHost = HostFacts(name: "host", processors: 1, isRoot: true, memoryBytes: 1 << 46)

    /// The settings of a process with this file on that host. The files that it names are not read.
    func resolved(isGateway: Bool, host: HostFacts = anyHost) throws -> NodeSettings {
        var layers = SettingsLayers(host: host)
        (layers.file, layers.isGateway) = (self, isGateway)
        do {
            return try layers.resolve().settings
        } catch {
            throw error.description.hasPrefix(name) ? error : SettingsError("\(name): \(error)")
        }
    }

    /// The complete file for a bundle or a host.
    var generatedText: String {
        "# Generated from the directory of 'henge init'. 'henge config sample' explains every setting.\n" + text
    }

    /// Whether a text is the sample that the package installs, of any release, with no setting enabled.
    static func isUnusedSample(_ text: String) -> Bool {
        SettingsDocument.sample().prefix { $0 != "." } == text.prefix { $0 != "." }
            && text.split(whereSeparator: \.isNewline).allSatisfy { $0.hasPrefix("#") || $0.hasPrefix("[") }
    }
}

extension NodeSettings {
    /// Where clients connect, for messages.
    var clientText: String {
        let sockets = ([unixSocket] + tenantListeners.map(\.path)).compactMap { $0 }
        return (clientAddresses.map(\.place.description) + sockets).joined(separator: ", ")
    }
}
