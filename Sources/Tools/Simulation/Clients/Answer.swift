/// A server's reply to one request.
enum Answer {
    struct Value {
        var key: String
        var text: String
        var unique: UInt64
    }

    /// Which of the cases a request expects.
    enum Form {
        case line, values, meta
    }

    case line(String)
    case values([Value])
    /// The tokens of a meta reply's line, and the value after it.
    case meta([Substring], String?)
    case error(String)

    var line: String {
        if case .line(let text) = self { text } else { "" }
    }

    /// Looks for a whole answer of that form at the front of `bytes`.
    static func parse(_ bytes: [UInt8], _ form: Form) -> (Answer, Int)? {
        var offset = 0
        func takeLine() -> String? {
            guard let end = bytes[offset...].firstIndex(of: 10), end > offset else { return nil }
            let text = String(decoding: bytes[offset..<(end - 1)], as: UTF8.self)
            offset = end + 1
            return text
        }
        guard form == .values else {
            guard let text = takeLine() else { return nil }
            if text.hasPrefix("SERVER_ERROR") || text.hasPrefix("CLIENT_ERROR") || text == "ERROR" {
                return (.error(text), offset)
            }
            guard form == .meta else { return (.line(text), offset) }
            let words = text.split(separator: " ")
            guard words.first == "VA", words.count >= 2, let count = Int(words[1]) else {
                return (.meta(words, nil), offset)
            }
            guard bytes.count >= offset + count + 2 else { return nil }
            let value = String(decoding: bytes[offset..<(offset + count)], as: UTF8.self)
            return (.meta(words, value), offset + count + 2)
        }
        var values: [Value] = []
        while let text = takeLine() {
            if text == "END" { return (.values(values), offset) }
            let words = text.split(separator: " ")
            guard words.first == "VALUE", words.count >= 4, let count = Int(words[3]) else {
                return (.error(text), offset)
            }
            guard bytes.count >= offset + count + 2 else { return nil }
            values.append(
                Value(
                    key: String(words[1]),
                    text: String(decoding: bytes[offset..<(offset + count)], as: UTF8.self),
                    unique: words.count > 4 ? UInt64(words[4]) ?? 0 : 0
                )
            )
            offset += count + 2
        }
        return nil
    }
}
