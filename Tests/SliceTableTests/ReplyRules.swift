import ClusterCore

/// Rules of the data path that `SliceSearch` models.
struct ReplyRules: RuleSet {
    /// A reply shows only writes that all replicas have.
    var showsOnlyAcknowledged = true
    /// A replica replies to the client only if it is the only replica.
    var onlySoleReplicaReplies = true
}
