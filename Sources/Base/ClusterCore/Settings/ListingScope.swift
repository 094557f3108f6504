/// Which keys `lru_crawler metadump`, `lru_crawler mgdump` and `stats cachedump` list.
package enum ListingScope: String, CaseIterable, Sendable {
    case cluster
    /// The keys of which the node is the primary.
    case node
    /// Listings are refused.
    case none
}
