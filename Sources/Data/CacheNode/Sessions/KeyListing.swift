import CacheStore
import ClusterCore
import MemcacheProtocol

/// A dump of keys on its way to a client: where it goes on.
///
/// It lists only slices that this node holds, so that the nodes' dumps add up.
struct KeyListing {
    /// The restart manifest stores the raw value.
    enum Form: UInt8 {
        case metadump
        case keys
        case cachedump
    }

    private let form: Form
    private var slice = 0
    private var position: UInt64 = 0
    /// Items still to be written; nil is all.
    private var remaining: Int?

    init(_ form: Form, limit: Int? = nil) {
        self.form = form
        remaining = limit
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        guard let form = Form(rawValue: try reader.integer()) else { throw MalformedBytes() }
        self.form = form
        (slice, position) = (Int(try reader.integer(UInt32.self)), try reader.integer())
        let limit: Int = try reader.integer()
        remaining = limit < 0 ? nil : limit
        guard slice <= Slice.count else { throw MalformedBytes() }
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.append(form.rawValue)
        buffer.appendInteger(UInt32(slice))
        buffer.appendInteger(position)
        buffer.appendInteger(remaining ?? -1)
    }

    /// Answers `lru_crawler`, and returns the listing that it begins, if any.
    static func answer(_ query: CrawlerQuery, _ session: ClientSession) -> KeyListing? {
        switch query {
        case .metadump:
            session.write { ResponseWriter.status(.ok, to: &$0) }
            return KeyListing(.metadump)
        case .keyDump:
            session.write { ResponseWriter.status(.ok, to: &$0) }
            return KeyListing(.keys)
        case .enable, .disable, .sleep, .itemsPerCrawl, .crawl:
            session.write { ResponseWriter.status(.ok, to: &$0) }
        case .refused(let error): session.write { ResponseWriter.error(error, to: &$0) }
        }
        return nil
    }

    /// Writes the next part: as much as the session's output takes. True if that was the last.
    mutating func advance(_ session: ClientSession, _ router: borrowing ClientRouter, _ context: Context) -> Bool {
        let tenant = session.tenant
        while slice < Slice.count, remaining != 0, session.hasRoom {
            let next = router.scan(slice: slice, from: position, now: context.now) { item in
                guard !item.isTombstone, StoredKey.tenant(of: item.key) == tenant else { return true }
                session.write { write(item, context, to: &$0) }
                if let left = remaining { remaining = left - 1 }
                return session.hasRoom && remaining != 0
            }
            if let next {
                position = next
            } else {
                slice += 1
                position = 0
            }
        }
        guard slice == Slice.count || remaining == 0 else { return false }
        session.write {
            if form == .keys {
                $0.append("EN\r\n")
            } else {
                ResponseWriter.status(.end, to: &$0)
            }
        }
        return true
    }

    private func write(_ item: ItemView, _ context: Context, to buffer: inout ByteBuffer) {
        let key = StoredKey.shown(item.key)
        switch form {
        case .cachedump:
            DumpWriter.cacheDumpItem(
                key: key,
                valueLength: item.value.count,
                expiry: item.expiry == 0 ? nil : item.expiry,
                to: &buffer
            )
        case .keys:
            DumpWriter.keyDumpItem(key: key, isEncoded: item.marks.contains(.encodedKey), to: &buffer)
        case .metadump:
            DumpWriter.metadumpItem(
                key: key,
                DumpWriter.ItemFacts(
                    expiry: item.expiry == 0 ? nil : item.expiry,
                    lastAccess: context.now.unixSeconds - item.idleSeconds(now: context.now),
                    unique: item.unique,
                    fetched: item.isFetched,
                    classID: ItemClass.number,
                    itemBytes: ItemClass.bytes(key: key.count, value: item.value.count),
                    flags: item.flags
                ),
                to: &buffer
            )
        }
    }
}
