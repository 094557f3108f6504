/// Numbers as people read them.
package enum Readable {
    /// `16,384`.
    package static func count(_ value: Int) -> String {
        var text = ""
        for (index, digit) in String(value.magnitude).reversed().enumerated() {
            if index > 0, index % 3 == 0 { text.append(",") }
            text.append(digit)
        }
        return (value < 0 ? "-" : "") + String(text.reversed())
    }

    /// `842M`, `2.0G`: at most four characters where it can be.
    package static func bytes(_ value: Int) -> String {
        let units = ["B", "K", "M", "G", "T", "P"]
        var scaled = Double(max(value, 0))
        var unit = 0
        while scaled >= 999.5, unit < units.count - 1 {
            scaled /= 1024
            unit += 1
        }
        if unit == 0 { return "\(Int(scaled))B" }
        return (scaled < 9.95 ? tenths(scaled) : String(Int(scaled.rounded()))) + units[unit]
    }

    /// Formats a value with one decimal place.
    package static func tenths(_ value: Double) -> String {
        let tenths = Int((value * 10).rounded())
        return "\(tenths / 10).\(tenths % 10)"
    }

    /// Whole percent, rounded down, so that 100 means all.
    package static func percent(_ part: Int, of whole: Int) -> Int {
        whole <= 0 ? 0 : Int(Double(part) / Double(whole) * 100)
    }

    /// `7,157`, or `7,157 → 8,192` where the two differ.
    package static func change(now: Int, wanted: Int) -> String {
        now == wanted ? count(now) : "\(count(now)) → \(count(wanted))"
    }
}
