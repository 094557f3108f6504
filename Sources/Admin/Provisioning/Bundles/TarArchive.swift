/// Archives of regular files. They are written in the ustar format, and read in GNU's and the pax format too. Reading one
/// touches no file.
enum TarArchive {
    struct Fault: Error, CustomStringConvertible {
        var description: String
    }

    private static let blockBytes = 512
    // The places of a header's fields.
    private static let (name, mode, user, group) = (0..<100, 100..<108, 108..<116, 116..<124)
    private static let (size, time, checksum, kind) = (124..<136, 136..<148, 148..<156, 156)
    private static let (magic, prefix) = (257..<265, 345..<500)

    /// Each file is for its owner only.
    static func pack(_ files: [String: [UInt8]], unixSeconds: Int) -> [UInt8] {
        var archive: [UInt8] = []
        for (path, content) in files.sorted(by: { $0.key < $1.key }) {
            var header = [UInt8](repeating: 0, count: blockBytes)
            func put(_ text: String, _ field: Range<Int>) {
                precondition(text.utf8.count <= field.count, "\(text) does not fit into \(field)")
                header.replaceSubrange(field.prefix(text.utf8.count), with: text.utf8)
            }
            func put(_ number: Int, _ field: Range<Int>) {
                let digits = String(number, radix: 8)
                put(String(repeating: "0", count: max(0, field.count - 1 - digits.count)) + digits, field)
            }
            put(path, name)
            put("ustar\u{0}00", magic)
            for (number, field) in [(0o600, mode), (0, user), (0, group), (content.count, size), (unixSeconds, time)] {
                put(number, field)
            }
            header[kind] = UInt8(ascii: "0")
            put(sum(of: header), checksum)
            archive += header + content + [UInt8](repeating: 0, count: padded(content.count) - content.count)
        }
        return archive + [UInt8](repeating: 0, count: 2 * blockBytes)
    }

    /// The files by their paths, without a leading `./`. The paths are untrusted.
    static func unpack(_ archive: [UInt8]) throws(Fault) -> [String: [UInt8]] {
        var (files, rest) = ([String: [UInt8]](), archive[...])
        // An extended header has the path of the next member if that is long.
        var longPath: String?
        while rest.contains(where: { $0 != 0 }) {
            let header = Array(rest.prefix(blockBytes))
            guard header.count == blockBytes, number(header[checksum]) == sum(of: header),
                let count = number(header[size])
            else { throw Fault(description: files.isEmpty ? "it is not a tar archive" : "it has a damaged header") }
            rest = rest.dropFirst(blockBytes)
            guard padded(count) <= rest.count else { throw Fault(description: "it is truncated") }
            let (content, padding) = (rest.prefix(count), rest.prefix(padded(count)).dropFirst(count))
            rest = rest.dropFirst(padded(count))
            // GNU's format has other fields in place of the prefix.
            let start = text(header[magic]) == "ustar" ? text(header[prefix]) : ""
            let parts = (longPath ?? start + "/" + text(header[name])).split(separator: "/")
            let path = parts.filter { $0 != "." }.joined(separator: "/")
            switch Unicode.Scalar(header[kind]) {
            case "x":
                let records = String(decoding: content, as: UTF8.self).split(separator: "\n")
                let fields = records.map { $0.drop { $0 != " " } }
                longPath = fields.last { $0.hasPrefix(" path=") }.map { String($0.dropFirst(" path=".count)) }
                continue
            case "L":
                longPath = text(content)
                continue
            // A directory, a global header of pax, and a label.
            case "5", "g", "V":
                longPath = nil
                continue
            case "0", "\0": longPath = nil
            default: throw Fault(description: "'\(path)' is not a regular file")
            }
            guard padding.allSatisfy({ $0 == 0 }) else { throw Fault(description: "'\(path)' is damaged") }
            guard files.updateValue(Array(content), forKey: path) == nil else {
                throw Fault(description: "it has '\(path)' twice")
            }
        }
        guard rest.count >= 2 * blockBytes else { throw Fault(description: "it is truncated") }
        return files
    }

    private static func padded(_ count: Int) -> Int { (count + blockBytes - 1) / blockBytes * blockBytes }

    /// The checksum counts its own field as spaces.
    private static func sum(of header: [UInt8]) -> Int {
        header.indices.reduce(0) { $0 + Int(checksum.contains($1) ? UInt8(ascii: " ") : header[$1]) }
    }

    private static func text(_ field: ArraySlice<UInt8>) -> String {
        String(decoding: field.prefix { $0 != 0 }, as: UTF8.self)
    }

    private static func number(_ field: ArraySlice<UInt8>) -> Int? {
        let words = field.split { $0 == 0 || $0 == UInt8(ascii: " ") }
        return words.count == 1 ? UInt(text(words[0]), radix: 8).map { Int($0) } : nil
    }
}
