import ClusterCore

extension ClusterCondition {
    /// Nil unless the wall clocks of most voters are on one side of the cluster time. Restarts then correct it.
    var clockWarning: String? {
        let voters = members.filter { $0.isLiving && $0.isVoter }
        let side = ([1, -1] as [Int8]).first { side in 2 * voters.count { $0.clockLeadSign == side } > votes }
        guard let side else { return nil }
        let seconds = Int((clockLeadMilliseconds * Int64(side) + 500) / 1000)
        let distance = seconds > 0 ? "\(Readable.count(seconds)) s " : ""
        let cost = side > 0 ? "; beyond 30 s, that discards all items that have an expiry time" : ""
        return """
            the cluster time is \(distance)\(side > 0 ? "ahead of" : "behind") the clocks of most voters, so expiry times \
            that are given as Unix times are wrong: if those clocks are right, run 'henge restart --all'\(cost)
            """
    }
}
