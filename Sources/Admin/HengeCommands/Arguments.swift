import ArgumentParser
import ClusterCore

/// Carries the command line through the argument parser, which takes only text, and needs quadratic time.
package enum Arguments {
    /// The most arguments. The parser takes each letter of `-abc` for one.
    private static let countMax = 1024
    /// In an argument that is not UTF-8, a byte from 0x80 on becomes the scalar that is this much higher, of private use.
    private static let escapeBase: UInt32 = 0x10_ff00

    /// The arguments of this process without the program's name. `CommandLine.arguments` would lose invalid bytes.
    package static var ofProcess: [String] {
        (0..<Int(CommandLine.argc)).dropFirst().compactMap { CommandLine.unsafeArgv[$0] }.map { start in
            if let text = String(validatingCString: start), !hasEscapes(text) { return text }
            let bytes = (0...).lazy.map { UInt8(bitPattern: start[$0]) }.prefix { $0 != 0 }
            let scalars = bytes.compactMap { Unicode.Scalar(UInt32($0) + ($0 < 0x80 ? 0 : escapeBase)) }
            return String(String.UnicodeScalarView(scalars))
        }
    }

    /// The bytes that were passed as an argument.
    static func bytes(of argument: String) -> [UInt8] {
        argument.unicodeScalars.flatMap { isEscape($0) ? [UInt8($0.value - escapeBase)] : Array($0.utf8) }
    }

    private static func isEscape(_ scalar: Unicode.Scalar) -> Bool { scalar.value >= escapeBase + 0x80 }
    private static func hasEscapes(_ argument: String) -> Bool { argument.unicodeScalars.contains(where: isEscape) }

    /// Throws if an argument is not UTF-8. As a name or a path, it would stand for something else.
    static func requireText(_ arguments: [String]) throws(CommandError) {
        guard let index = arguments.firstIndex(where: hasEscapes) else { return }
        throw CommandError(
            .usage,
            "argument \(index + 1) is not valid UTF-8; only keys and values may have other bytes"
        )
    }

    /// Throws if there are too many to parse.
    static func requireFew(_ arguments: [String]) throws(CommandError) {
        let bundles = arguments.prefix { $0 != "--" }.filter { $0.hasPrefix("-") && !$0.hasPrefix("--") }
        let letters = bundles.map { max(0, $0.prefix { $0 != "=" }.count - 2) }.reduce(0, +)
        guard arguments.count + letters > countMax else { return }
        let remedy = arguments.first == "flush" ? FlushFilter.limits : "put settings into a file, or split the command"
        throw CommandError(.usage, "more than \(countMax) arguments: \(remedy)")
    }
}

/// A command whose keys and values may have any bytes, which it gets from `Arguments.bytes(of:)`.
protocol KeyCommand: ContextCommand {}
