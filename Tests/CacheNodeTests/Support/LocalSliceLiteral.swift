@testable import CacheNode

extension LocalSlice: ExpressibleByIntegerLiteral {
    public init(integerLiteral offset: Int) { self.init(offset: offset) }
}
