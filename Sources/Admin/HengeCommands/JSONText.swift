private import FoundationEssentials

/// Objects of the admin API on one line.
enum JSONText {
    static func render(_ value: some Encodable) throws(CommandError) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            // The encoder escapes only the control characters of ASCII.
            return PlainText.replacingControls(in: String(decoding: try encoder.encode(value), as: UTF8.self)) {
                $0.utf16.map { "\\u" + String(0x1_0000 + Int($0), radix: 16).dropFirst() }.joined()
            } + "\n"
        } catch {
            throw CommandError(.failed, "cannot encode the output as JSON: \(error)")
        }
    }
}
