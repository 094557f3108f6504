/// A key as an operator names it.
package struct NamedKey: Hashable, Sendable {
    /// The longest key that memcache clients can name, in bytes.
    package static let bytesMax = 250

    package var bytes: [UInt8]
    /// The key's tenant, if any.
    package var tenant: String?

    package init(bytes: [UInt8], tenant: String? = nil) { (self.bytes, self.tenant) = (bytes, tenant) }

    package init(_ key: String, tenant: String? = nil) { self.init(bytes: Array(key.utf8), tenant: tenant) }

    /// The key as reports show it.
    package var key: String { KeyBytes(bytes).description }

    /// `key=KEY&tenant=TENANT`.
    package var query: String {
        "key=" + Query.percentEncoded(bytes) + (tenant.map { "&" + Query.text([("tenant", $0)]) } ?? "")
    }
}

/// A key's placement, its metadata at each owner, and why it has no item: the response to `GET /v1/key`.
package struct KeyReport: Codable, Hashable, Sendable {
    /// An item or a tombstone.
    package struct Item: Codable, Hashable, Sendable {
        package var version: HexHash
        /// The time of the write, derived from the item's version.
        package var unixMilliseconds: UInt64
        /// The item is a tombstone.
        @Reported package var deleted: Bool
        /// The size of the value.
        package var bytes: Int
        package var flags: UInt32
        /// Seconds until it expires; nil: never.
        package var secondsLeft: Int?
        /// True if it is in the disk tier. Then `bytes` may be a little too high, and `flags` is 0 because it is unknown.
        package var onDisk: Bool?

        package init(version: UInt64, deleted: Bool = false, bytes: Int, flags: UInt32 = 0, secondsLeft: Int? = nil) {
            self.version = HexHash(version)
            unixMilliseconds = version >> 16
            self.deleted = deleted
            self.bytes = bytes
            self.flags = flags
            self.secondsLeft = secondsLeft
        }
    }

    /// A node that has the key's slice, or is to have it.
    package struct Owner: Codable, Hashable, Sendable {
        package var name: String
        /// The cluster log lists it as in sync: it has every acknowledged write, unless it has evicted the item.
        package var inSync: Bool
        /// The node did not respond in time.
        @Reported package var silent: Bool
        /// Nil if it has no item, or did not respond.
        package var item: Item?
        /// Nil if it has an item, or remembers no removal.
        package var removal: Removal?

        package init(name: String, inSync: Bool, silent: Bool = false, item: Item? = nil) {
            self.name = name
            self.inSync = inSync
            self.silent = silent
            self.item = item
        }
    }

    package var key: String
    package var tenant: String?
    package var slice: Int
    package var epoch: UInt64
    /// The current primary; nil while there is none.
    package var holder: String?
    /// The primary first.
    @Reported package var owners: [Owner]
    /// Nil if the key has an item, and in the report of a single node.
    package var reason: Reason?
    /// The time of that reason, rounded down to a second; nil if it is unknown.
    package var removedUnixMilliseconds: UInt64?
    /// The reason as a sentence, without its time.
    package var explanation: String?
    /// The other tenants that have an item of this name, sorted.
    @Reported package var otherTenants: [String] = []

    package init(_ key: NamedKey, slice: Int, epoch: UInt64, holder: String?, owners: [Owner]) {
        self.key = key.key
        tenant = key.tenant
        self.slice = slice
        self.epoch = epoch
        self.holder = holder
        self.owners = owners
    }
}

/// What an operator does with items, as a client would.
package enum ItemRequest: Hashable, Sendable {
    case get(NamedKey)
    /// `seconds` until it expires; 0: never.
    case set(NamedKey, value: [UInt8], flags: UInt32, seconds: UInt32)
    case delete(NamedKey)
    /// A tenant's items; nil: all items.
    case flush(tenant: String?)
}
