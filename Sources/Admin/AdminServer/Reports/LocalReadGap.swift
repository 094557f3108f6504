/// The nodes and gateways that do without local reads for one reason.
package struct LocalReadGap: Codable, Hashable, Sendable {
    /// Both are sorted.
    package var nodes: [String]
    package var gateways: [String]
    package var cause: String
    /// What enables local reads.
    package var remedy: String

    package init(nodes: [String], gateways: [String], cause: String, remedy: String) {
        (self.nodes, self.gateways, self.cause, self.remedy) = (nodes, gateways, cause, remedy)
    }

    package var summary: String {
        let places = [("node", nodes), ("gateway", gateways)].filter { !$1.isEmpty }.map { kind, names in
            "\(kind)\(names.count > 1 ? "s" : "") \(NameList.text(names))"
        }
        return "no local reads at \(places.joined(separator: " and ")): \(cause); to enable them, \(remedy)"
    }
}
