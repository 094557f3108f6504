/// Sizes, times and decimals as people write them.
package enum Units {
    /// Parses a size: a number, perhaps with a unit of 1024 (`K` `M` `G` `T`, also as `KB`, `Ki` and `KiB`, in either case).
    /// Only a number with such a unit may have decimals.
    ///
    /// Nil for anything else and for what does not fit.
    package static func bytes(_ text: String) -> Int? {
        var rest = text[...]
        guard let number = Quantity(&rest), rest.isEmpty else { return nil }
        let unit = number.unit.lowercased()
        if unit.isEmpty || unit == "b" { return number.hasDecimals ? nil : number.times(1) }
        guard let power = ["k", "m", "g", "t"].firstIndex(of: unit.prefix(1)),
            ["", "b", "i", "ib"].contains(unit.dropFirst())
        else { return nil }
        return number.times(1 << (10 * (power + 1)))
    }

    /// Parses a percentage such as `62.5%`, in thousandths of a percent.
    static func percentThousandths(_ text: String) -> Int? {
        var rest = text[...]
        guard let number = Quantity(&rest), number.unit == "%", rest.isEmpty else { return nil }
        return number.times(1000)
    }

    /// The shortest exact form that `bytes(_:)` reads: `64MiB`, `1536`.
    package static func text(bytes: Int) -> String {
        for (shift, unit) in [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")] {
            if bytes >= 1 << shift, bytes & ((1 << shift) - 1) == 0 { return "\(bytes >> shift)\(unit)" }
        }
        return String(bytes)
    }

    /// Parses a duration of whole seconds. A plain number is seconds.
    package static func seconds(_ text: String) -> Int? {
        let isPlain = text.utf8.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard let total = milliseconds(isPlain ? text + "s" : text), total.isMultiple(of: 1000) else { return nil }
        return Int(total / 1000)
    }

    /// A time that `seconds(_:)` reads, in hours if they are whole: `24h`, `90s`.
    static func text(seconds: Int) -> String {
        seconds > 0 && seconds % 3600 == 0 ? "\(seconds / 3600)h" : "\(seconds)s"
    }

    private static let timeUnits: [(names: [String], milliseconds: Int)] = [
        (["d", "day", "days"], 86_400_000), (["h", "hr", "hour", "hours"], 3_600_000),
        (["m", "min", "mins", "minute", "minutes"], 60_000), (["s", "sec", "secs", "second", "seconds"], 1000),
        (["ms", "msec"], 1),
    ]

    /// Parses a duration such as `1500ms`, `1.5s` or `1h 30min`. Every number needs a unit, and the units must descend.
    static func milliseconds(_ text: String) -> UInt64? {
        var (rest, units, total) = (text[...], timeUnits[...], 0)
        repeat {
            // To systemd, M is a month.
            guard let number = Quantity(&rest), number.unit != "M",
                let index = units.firstIndex(where: { $0.names.contains(number.unit.lowercased()) }),
                let part = number.times(units[index].milliseconds), part <= .max - total
            else { return nil }
            total += part
            units = units[(index + 1)...]
        } while !rest.isEmpty
        return UInt64(total)
    }

    /// A time that `milliseconds(_:)` reads, in seconds if they are whole: `2s`, `600ms`.
    static func text(milliseconds: UInt64) -> String {
        milliseconds % 1000 == 0 ? "\(milliseconds / 1000)s" : "\(milliseconds)ms"
    }

    /// Thousandths as a decimal with at least one place: 1000 is `1.0`, 1250 is `1.25`.
    package static func decimal(thousandths: Int) -> String {
        var places = String(1000 + thousandths % 1000).dropFirst()
        while places.count > 1, places.last == "0" { places.removeLast() }
        return "\(thousandths / 1000).\(places)"
    }
}

/// A decimal number and the unit after it.
private struct Quantity {
    private static let decimalsMax = 6

    private let whole: Int
    /// The decimals as a fraction.
    private let numerator: Int
    private let denominator: Int
    let unit: Substring

    /// Takes one from the start of `text`, with the spaces after the number and after the unit.
    init?(_ text: inout Substring) {
        func take(_ isPart: (Character) -> Bool) -> Substring {
            let part = text.prefix(while: isPart)
            text = text[part.endIndex...]
            return part
        }
        func isDigit(_ character: Character) -> Bool { character.isASCII && character.isNumber }
        guard let whole = Int(take(isDigit)) else { return nil }
        var decimals: Substring = ""
        if text.first == "." {
            text.removeFirst()
            decimals = take(isDigit)
            guard (1...Self.decimalsMax).contains(decimals.count) else { return nil }
        }
        self.whole = whole
        numerator = Int(decimals) ?? 0
        denominator = decimals.reduce(1) { product, _ in product * 10 }
        _ = take { $0 == " " }
        unit = take { $0.isLetter || $0 == "%" }
        _ = take { $0 == " " }
    }

    var hasDecimals: Bool { denominator > 1 }

    /// Rounded down; nil if it does not fit. `factor` is at most 2^40.
    func times(_ factor: Int) -> Int? {
        let (product, overflow) = whole.multipliedReportingOverflow(by: factor)
        return overflow || product > .max - factor ? nil : product + numerator * factor / denominator
    }
}
