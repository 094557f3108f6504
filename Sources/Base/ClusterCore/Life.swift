/// A node from one start to its end. It lasts or it is over, for all that the node has.
public struct Life: Hashable, Comparable, Sendable {
    public var node: NodeID
    /// Rises with each life of the node; above 0.
    public var generation: UInt64

    public init(node: NodeID, generation: UInt64) {
        self.node = node
        self.generation = generation
    }

    public static func < (left: Life, right: Life) -> Bool {
        (left.node, left.generation) < (right.node, right.generation)
    }
}

extension ByteBuffer {
    public mutating func append(_ node: NodeID) {
        appendInteger(node.high)
        appendInteger(node.low)
    }

    public mutating func append(_ life: Life) {
        append(life.node)
        appendInteger(life.generation)
    }
}

extension ByteReader {
    public mutating func nodeID() throws(MalformedBytes) -> NodeID {
        let high: UInt64 = try integer()
        return NodeID(high: high, low: try integer())
    }

    /// The next generation must be a number too.
    public mutating func generation() throws(MalformedBytes) -> UInt64 {
        let generation: UInt64 = try integer()
        guard generation < .max else { throw MalformedBytes() }
        return generation
    }

    public mutating func life() throws(MalformedBytes) -> Life {
        let node = try nodeID()
        return Life(node: node, generation: try generation())
    }
}
