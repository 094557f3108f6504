package import ClusterCore

/// Slices of which nobody in a branch of the log can tell whether they were written there, since those who had them are
/// gone.
package struct SliceLoss: Hashable, Sendable {
    /// Who had every write. If one of them lives in the other branch, nothing was written without it.
    package var lives: [Life]
    package var slices: [Range<Int>]

    package init(_ slices: [Range<Int>], of lives: [Life]) {
        self.slices = slices
        self.lives = lives
    }
}

extension SliceTable {
    /// What this branch lost after an entry, for another branch to which its nodes come.
    ///
    /// - Parameter isThere: whether a life can be asked, or ask itself, what was written.
    package func losses(after index: UInt64, isThere: (Life) -> Bool) -> [SliceLoss] {
        // With the beginning of a branch end the lives that go on elsewhere.
        let beginnings = branches.all.map { $0.sharedIndex + 1 }
        let areThere = lives.nodes.indices.map { isThere(life(in: NodeSlot($0))) }
        var losses: [(owners: CopySet, slices: [Range<Int>])] = []
        for slice in 0..<sliceCount {
            let row = self[slice]
            var owners = row.copies
            if row.lostIndex > index, !beginnings.contains(row.lostIndex) {
                // Where that was not the first time, the last who had it does not know what there was before.
                let isFirst = row.emptyIndex <= index || row.emptyIndex > row.lostIndex
                owners = isFirst ? CopySet([row.lostSlot]) : CopySet()
            } else if owners.isEmpty || owners.contains(where: { areThere[Int($0)] }) {
                continue
            }
            let place = losses.firstIndex { $0.owners == owners } ?? losses.count
            if place == losses.count { losses.append((owners, [])) }
            losses[place].slices.add(slice)
        }
        return losses.map { loss in SliceLoss(loss.slices, of: loss.owners.map(life)) }
    }
}
