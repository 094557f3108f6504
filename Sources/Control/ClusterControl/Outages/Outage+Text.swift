import ClusterCore
package import SliceTable

extension Outage {
    /// What became of the items, and what to run, for `status`, the events and the log.
    package var summary: String {
        let subject = "an outage" + (milliseconds.map { " of \($0 / 1000) s" } ?? "")
        guard case .kept(let refusedWrites) = outcome else {
            return "all items but sessions were flushed after \(subject), as cluster.after-outage says"
        }
        let count = Readable.count(Int(clamping: refusedWrites))
        return """
            the items were kept after \(subject), in which \(count) \(refusedWrites == 1 ? "write was" : "writes were") \
            refused: if applications have not repeated their updates, run 'henge flush --except-sessions'
            """
    }
}
