import ClusterCore
import SliceTable

extension ShardTable {
    /// Has this node serve slices with nobody beside it, in epoch 1, as if a cluster log had said so: for measurements and
    /// tests of what clients see.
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
