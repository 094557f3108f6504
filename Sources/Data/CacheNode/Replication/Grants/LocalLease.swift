// Local reads: a gateway or a node answers repeated reads of others' keys by itself, and a write first revokes its key.
//
//   its worker (a *holder*)                      primary
//   LocalReads ── grant request ───────────────▶ ShardGrants: who may have which key
//              ── lease request, confirmation ─▶ HolderBook: each link's lease and revocations
//
// A *grant* covers one key for minutes, but only while the holder has a *lease* on its link. Every lease comes with all earlier
// revocations. So a write waits until the holders have confirmed, or until the leases that they had have ended, and an idle
// holder delays nothing. These are the volume leases of Yin et al., "Using Leases to Support Server-Driven Consistency in
// Large-Scale Systems", 1998.

/// The times of a lease for local reads.
package enum LocalLease {
    /// How long a holder uses it, from the sending of its request.
    @inline(__always)
    static var milliseconds: UInt64 { 40 }
    /// How long the node counts it, from the arrival of that request. No write waits longer.
    static var nodeMilliseconds: UInt64 { ClockRates.atMost(milliseconds) }
    /// So long after a generation has stopped serving, no lease of it is in use. A new process waits as long before it
    /// contacts the cluster, because its predecessor's slices then pass to others at once.
    package static var settleMilliseconds: UInt64 { 60 }
}
