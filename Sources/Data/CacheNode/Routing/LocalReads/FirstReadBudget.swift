/// Limits the grant requests for first reads of similar keys by what they have gained, so that scans and sessions cause almost none.
struct FirstReadBudget {
    /// Without credit, one in this many first reads still asks, so that the worker notices when that pays again.
    private static var requestCost: Int { 64 }
    /// A request shares its packets with the read, so it costs a small part of a round trip.
    private static var roundTripCost: Int { 16 * requestCost }
    private static var creditMax: Int { 2048 * requestCost }

    /// From `-creditMax` to `creditMax`.
    private var credit = Self.creditMax / 4

    /// Returns whether a first read may ask for its key.
    mutating func admitRequest() -> Bool {
        let isAdmitted = credit >= Self.requestCost
        credit += isAdmitted ? -Self.requestCost : 1
        return isAdmitted
    }

    /// Such a grant has answered its first read.
    mutating func noteUse() { credit = min(credit + Self.roundTripCost, Self.creditMax) }

    /// Such a grant was revoked before its first renewal, or the result of a write before its first read.
    mutating func noteWaste(hasDelayedWrite: Bool) {
        credit = max(credit - (hasDelayedWrite ? 2 * Self.roundTripCost : 4 * Self.requestCost), -Self.creditMax)
    }
}
