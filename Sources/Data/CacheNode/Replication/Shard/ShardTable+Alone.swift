import ClusterCore
import SliceTable

extension ShardTable {
    /// Makes this node the primary of the slices in epoch 1, without replicas or a cluster log. For benchmarks and for
    /// tests of client-visible behaviour.
    package func serveAlone(slices: some Sequence<Int> = 0..<Slice.count, _ turn: inout Turn) {
        let nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: 1), generation: 1)
        var table = SliceTable()
        var changed: [Int] = []
        table.apply(
            .startEmpty([SliceAssignment(0..<Slice.count, to: [nodeGeneration])], knownIndex: 0),
            at: 1,
            changed: &changed
        )
        for slice in slices {
            withShard(index(of: slice)) { $0.apply(table.view(of: slice, as: nodeGeneration), to: slice, &turn) }
        }
    }
}
