/// How many of a shard's granted keys each gateway or node was the first to ask for.
struct GrantShares {
    /// A gateway or node with all its workers.
    struct Owner: Hashable {
        let number: UInt32
    }

    /// It is never iterated.
    private var counts: [Owner: Int] = [:]
    private(set) var total = 0
    /// The owner with the most keys. After a `remove`, another may have more.
    private var largest: Owner?

    mutating func add(_ owner: Owner) {
        counts[owner, default: 0] += 1
        total += 1
        if count(of: owner) > count(of: largest) { largest = owner }
    }

    mutating func remove(_ owner: Owner) {
        counts[owner, default: 0] -= 1
        total -= 1
    }

    /// Who has to give up a key so that this owner gets another; nil if it has its share.
    func donor(for owner: Owner) -> Owner? {
        let (own, most) = (count(of: owner), count(of: largest))
        return own + 1 < most || (own == 0 && most > 0) ? largest : nil
    }

    private func count(of owner: Owner?) -> Int { owner.flatMap { counts[$0] } ?? 0 }
}
