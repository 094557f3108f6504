private import FoundationEssentials

/// Objects of the admin API on one line.
enum JSONText {
    static func render(_ value: some Encodable) throws(CommandError) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return String(decoding: try encoder.encode(value), as: UTF8.self) + "\n"
        } catch {
            throw CommandError(.failed, "cannot encode the output as JSON: \(error)")
        }
    }
}
