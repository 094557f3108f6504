/// How applications read and update a row. Each pattern has keys of its own, because their promises differ.
enum AsidePattern: Int {
    /// A reader queries after its miss, and an updater deletes.
    case queryAfterMiss = 0
    /// A reader loads the row first, and then looks up what is rendered from it.
    case loadFirst
    /// Most updaters set the new value.
    case updateBySet

    /// The patterns in the order in which a run takes them up.
    static let turns: [AsidePattern] = [.queryAfterMiss, .loadFirst, .queryAfterMiss, .updateBySet]

    var firstKey: Int { rawValue * 20_000 }
}
