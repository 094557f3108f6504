/// Which keys hold values that applications derive from elsewhere, and how their refills are protected.
package struct CacheAsideSettings: Hashable, Sendable {
    /// The prefix that stands for all keys.
    package static let allKeys = "*"
    package static let waitMillisecondsRange: ClosedRange<UInt64> = 0...5000
    package static let windowMillisecondsRange: ClosedRange<UInt64> = 1000...600_000

    /// As clients send them, in any tenant. Without any, the feature is off.
    package var prefixes: [String]
    /// How long a read waits for another client's refill; 0: it does not.
    package var waitMilliseconds: UInt64
    /// How long after a miss a write still counts as its refill.
    package var windowMilliseconds: UInt64

    package init(prefixes: [String] = [], waitMilliseconds: UInt64 = 250, windowMilliseconds: UInt64 = 10_000) {
        self.prefixes = prefixes
        self.waitMilliseconds = waitMilliseconds
        self.windowMilliseconds = windowMilliseconds
    }

    package var isOn: Bool { !prefixes.isEmpty }
}
