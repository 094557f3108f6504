/// The query string of a request.
package struct Query: Sendable {
    private let pairs: [(name: String, value: [UInt8]?)]

    /// Path and query of a request's target.
    static func split(_ target: String) -> (path: String, query: Query) {
        let parts = target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { return (target, Query(pairs: [])) }
        let pairs = parts[1].split(separator: "&").map { pair in
            let sides = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            return (name: String(sides[0]), value: sides.count == 2 ? bytes(percentEncoded: sides[1]) : nil)
        }
        return (String(parts[0]), Query(pairs: pairs))
    }

    /// `name=value&…`, percent-encoded, of those that have a value.
    package static func text(_ pairs: [(name: String, value: String?)]) -> String {
        pairs.compactMap { name, value in value.map { name + "=" + percentEncoded(Array($0.utf8)) } }.joined(
            separator: "&"
        )
    }

    var names: [String] { pairs.map(\.name) }

    package func has(_ name: String) -> Bool { pairs.contains { $0.name == name } }

    /// Nil where the parameter is missing; throws where it has no value that is text.
    package func text(_ name: String) throws(AdministrationError) -> String? {
        guard let pair = pairs.first(where: { $0.name == name }) else { return nil }
        guard let value = pair.value.flatMap({ String(validating: $0, as: UTF8.self) }), !value.isEmpty else {
            throw .malformed("parameter '\(name)' must be non-empty, percent-encoded UTF-8")
        }
        return value
    }

    /// 0 where the parameter is missing.
    package func number<Number: FixedWidthInteger & UnsignedInteger>(
        _ name: String
    ) throws(AdministrationError) -> Number {
        guard let number = Number(try text(name) ?? "0") else {
            throw .malformed("parameter '\(name)' must be an integer from 0 to \(Number.max)")
        }
        return number
    }

    /// What `key` and `tenant` name. The tenant `-` is none.
    package func key() throws(AdministrationError) -> NamedKey {
        guard let key = pairs.first(where: { $0.name == "key" })?.value, (1...NamedKey.bytesMax).contains(key.count)
        else {
            throw .malformed("parameter 'key' must be 1 to \(NamedKey.bytesMax) bytes, percent-encoded")
        }
        let tenant = try text("tenant")
        return NamedKey(bytes: key, tenant: tenant == "-" ? nil : tenant)
    }

    /// What `act`, `target` and `force` ask to preview. The target is a node's name or address; for a flush a tenant.
    package func preview() throws(AdministrationError) -> (operation: Preview.Operation, target: String?, force: Bool) {
        guard let operation = try text("act").flatMap(Preview.Operation.init) else {
            throw .malformed(
                "parameter 'act' must be one of " + Preview.Operation.allCases.map(\.rawValue).joined(separator: ", ")
            )
        }
        let target = try text("target")
        guard target != nil || [.flush, .form, .finalize].contains(operation) else {
            throw .malformed("parameter 'target' must be a node name or address")
        }
        return (operation, target, has("force") && (try? text("force")) != "false")
    }

    /// Decodes `%XX` and `+` in a query value. Nil where a `%` lacks its two digits.
    package static func bytes(percentEncoded text: Substring) -> [UInt8]? {
        var bytes: [UInt8] = []
        var rest = text.unicodeScalars
        while let scalar = rest.popFirst() {
            switch scalar {
            case "%":
                let digits = rest.prefix(2).compactMap { Character($0).hexDigitValue }
                guard digits.count == 2 else { return nil }
                bytes.append(UInt8(digits[0] << 4 | digits[1]))
                rest.removeFirst(2)
            case "+": bytes.append(UInt8(ascii: " "))
            default: bytes += UTF8.encode(scalar).map { Array($0) } ?? []
            }
        }
        return bytes
    }

    /// RFC 3986: all but unreserved characters as `%XX`.
    static func percentEncoded(_ bytes: [UInt8]) -> String {
        var result = ""
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                result.unicodeScalars.append(Unicode.Scalar(byte))
            default: result += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }
        return result
    }
}
