import Glibc
public import Testing

extension Trait where Self == ConditionTrait {
    /// Marks a test that computes for seconds or minutes without optimization.
    ///
    /// A debug build skips it unless `HENGE_SLOW_TESTS` is set, so that plain `swift test` ends in minutes.
    public static var slow: Self {
        #if DEBUG
        let isEnabled = getenv("HENGE_SLOW_TESTS") != nil
        #else
        let isEnabled = true
        #endif
        return .enabled(if: isEnabled, "slow in a debug build; 'ops/test unit' runs it optimized")
    }
}
