/// One generation of a node, from its start until it stops or is fenced. It ends for all the node's slices at once.
public struct NodeGeneration: Hashable, Comparable, Sendable {
    public var node: NodeID
    /// Rises with each start or fencing of the node; above 0.
    public var generation: UInt64

    public init(node: NodeID, generation: UInt64) {
        self.node = node
        self.generation = generation
    }

    public static func < (left: NodeGeneration, right: NodeGeneration) -> Bool {
        (left.node, left.generation) < (right.node, right.generation)
    }
}

extension ByteBuffer {
    public mutating func append(_ node: NodeID) {
        appendInteger(node.high)
        appendInteger(node.low)
    }

    public mutating func append(_ nodeGeneration: NodeGeneration) {
        append(nodeGeneration.node)
        appendInteger(nodeGeneration.generation)
    }
}

extension ByteReader {
    public mutating func nodeID() throws(MalformedBytes) -> NodeID {
        let high: UInt64 = try integer()
        return NodeID(high: high, low: try integer())
    }

    /// Rejects `UInt64.max`, so that the next generation cannot overflow.
    public mutating func generation() throws(MalformedBytes) -> UInt64 {
        let generation: UInt64 = try integer()
        guard generation < .max else { throw MalformedBytes() }
        return generation
    }

    public mutating func nodeGeneration() throws(MalformedBytes) -> NodeGeneration {
        let node = try nodeID()
        return NodeGeneration(node: node, generation: try generation())
    }
}
