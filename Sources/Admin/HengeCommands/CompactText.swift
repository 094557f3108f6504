import ClusterCore
private import FoundationEssentials

/// Rates and times, short enough for tables. What is not known is `-`.
enum CompactText {
    /// The last millisecond of the year 9999; what is later is shown as that.
    private static let millisecondsMax: UInt64 = 253_402_300_799_999

    /// `0.3`, `212`, `18.2k`.
    static func rate(_ value: Double?) -> String {
        guard let value = plausible(value) else { return "-" }
        switch value {
        case 0.05..<0.95: return Readable.tenths(value)
        case ..<999.5: return "\(Int(value.rounded()))"
        case ..<999_950: return Readable.tenths(value / 1000) + "k"
        default: return Readable.tenths(value / 1_000_000) + "M"
        }
    }

    /// `96.1%` for 0.961.
    static func percent(_ share: Double?) -> String { plausible(share).map { Readable.tenths($0 * 100) + "%" } ?? "-" }

    static func bytes(_ value: Double?) -> String { plausible(value).map { Readable.bytes(Int($0)) } ?? "-" }

    /// `842M/2.0G`.
    static func memory(_ used: Int, of limit: Int) -> String { Readable.bytes(used) + "/" + Readable.bytes(limit) }

    /// `250us`, `2.5ms`, `1.0s`.
    static func latency(microseconds: Double?) -> String {
        guard let value = plausible(microseconds) else { return "-" }
        switch value {
        case ..<1000: return "\(Int(value))us"
        case ..<10_000: return Readable.tenths(value / 1000) + "ms"
        case ..<1_000_000: return "\(Int(value / 1000))ms"
        default: return Readable.tenths(value / 1_000_000) + "s"
        }
    }

    /// `8 s`, `12 min`, `3 h`, `5 d`: in the largest unit that gives at least 2.
    static func span(seconds: Int) -> String {
        let units = [(86_400, "d"), (3600, "h"), (60, "min")]
        let (length, name) = units.first { seconds >= 2 * $0.0 } ?? (1, "s")
        return "\(seconds / length) \(name)"
    }

    /// `12 min ago`, of two times in milliseconds since 1970. They are by two clocks, so the first may be the later.
    static func ago(_ time: UInt64, now: UInt64) -> String {
        span(seconds: Int((now - min(time, now)) / 1000)) + " ago"
    }

    /// `2026-01-02T03:04:05.678Z`.
    static func timestamp(_ unixMilliseconds: UInt64) -> String {
        let shown = min(unixMilliseconds, millisecondsMax)
        // A `Date` represents whole seconds exactly, but not their fractions.
        let whole = Date(timeIntervalSince1970: Double(shown / 1000)).formatted(.iso8601)
        return "\(whole.dropLast()).\(String(1000 + shown % 1000).dropFirst())Z"
    }

    /// Numbers from other machines are untrusted, and must not trap when converted to an integer.
    private static func plausible(_ value: Double?) -> Double? { value.flatMap { (0..<1e15).contains($0) ? $0 : nil } }
}
