import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// A key listing on its way to a client: its format, and how far it has come.
struct KeyListing {
    /// The restart manifest stores the raw value.
    enum Form: UInt8 {
        case metadump
        case keys
        case cachedump
        /// Asks for a part without keys. A gateway learns in this way whether its key allows a `watch`.
        case trial
    }

    private let form: Form
    /// Whether it has only the keys of which this node is the primary.
    private let isLocal: Bool
    private var cursor = ListingCursor()
    /// Items still to be written.
    private var remaining: Int
    /// What the client of a trial wants to watch.
    private var topics: WatchTopics = []
    /// `topics`, once the trial has succeeded.
    private(set) var allowedWatch: WatchTopics?

    init(_ form: Form, isLocal: Bool, limit: Int = .max) {
        self.form = form
        self.isLocal = isLocal
        remaining = limit
    }

    init(trialFor topics: WatchTopics) {
        self.init(.trial, isLocal: false, limit: 0)
        self.topics = topics
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        guard let form = Form(rawValue: try reader.integer()) else { throw MalformedBytes() }
        self.form = form
        isLocal = try reader.integer(UInt8.self) != 0
        remaining = try reader.integer()
        cursor = try ListingCursor(&reader)
        if form == .trial { topics = WatchTopics(rawValue: try reader.integer()) }
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.append(form.rawValue)
        buffer.append(isLocal ? 1 : 0)
        buffer.appendInteger(remaining)
        cursor.append(to: &buffer)
        if form == .trial { buffer.append(topics.rawValue) }
    }

    /// Answers `lru_crawler`, and returns the listing that it begins, if any.
    static func answer(_ query: CrawlerQuery, isLocal: Bool, _ session: ClientSession) -> KeyListing? {
        func begin(_ form: Form, _ selection: CrawlerQuery.Selection) -> KeyListing? {
            let listing = KeyListing(form, isLocal: isLocal)
            session.write { ResponseWriter.status(.ok, to: &$0) }
            guard case .classes(let bits) = selection, bits & (1 << ItemClass.number) == 0 else { return listing }
            session.write { listing.writeEnd(to: &$0) }
            return nil
        }
        switch query {
        case .metadump(let selection): return begin(.metadump, selection)
        case .keyDump(let selection): return begin(.keys, selection)
        case .enable, .disable, .sleep, .itemsPerCrawl, .crawl:
            session.write { ResponseWriter.status(.ok, to: &$0) }
        case .refused(let error): session.write { ResponseWriter.error(error, to: &$0) }
        }
        return nil
    }

    /// Asks for about as much as the session's output takes. As text, items are up to four times as long.
    func nextQuery(of session: ClientSession) -> ListingQuery {
        let room = session.storage.pointee.memory.outputBytesMax - session.output.unsentBytes
        let bytesMax =
            form == .trial
            ? ListingRequest.trialBytes : min(max(room / 4, ListingRequest.trialBytes + 1), ListingRequest.partBytesMax)
        return ListingQuery(cursor: cursor, tenant: session.tenant, bytesMax: bytesMax, isLocal: isLocal)
    }

    /// Writes a part, or an error for one that is missing. Returns whether the listing has ended.
    mutating func write(_ part: Result<ListingPart, SweepFailure>, to buffer: inout ByteBuffer) -> Bool {
        if case .failure(.denied(let denial)) = part {
            ResponseWriter.error(denial == .key ? .gatewayDenied : notAllowed, to: &buffer)
            return true
        }
        if form == .trial, case .success = part {
            allowedWatch = topics
            return false
        }
        do throws(MalformedBytes) {
            guard case .success(let part) = part else { throw MalformedBytes() }
            var reader = ByteReader(part.items)
            while reader.remaining > 0, remaining > 0 {
                write(try ListedItem(&reader), to: &buffer)
                remaining -= 1
            }
            cursor = part.cursor
        } catch {
            ResponseWriter.error(.listingFailed, to: &buffer)
            return true
        }
        guard cursor.isAtEnd || remaining <= 0 else { return false }
        writeEnd(to: &buffer)
        return true
    }

    private var notAllowed: ErrorReply {
        switch form {
        case .metadump: .metadumpNotAllowed
        case .keys: .keyDumpNotAllowed
        case .cachedump: .cacheDumpNotAllowed
        case .trial: .watchNotAllowed
        }
    }

    private func writeEnd(to buffer: inout ByteBuffer) {
        if form == .keys { buffer.append("EN\r\n") } else { ResponseWriter.status(.end, to: &buffer) }
    }

    private func write(_ item: ListedItem, to buffer: inout ByteBuffer) {
        let (valueBytes, expiry) = (Int(item.valueBytes), item.expiry == 0 ? nil : item.expiry)
        switch form {
        case .cachedump: DumpWriter.cacheDumpItem(key: item.key, valueLength: valueBytes, expiry: expiry, to: &buffer)
        case .trial: break
        case .keys: DumpWriter.keyDumpItem(key: item.key, isEncoded: item.isEncoded, to: &buffer)
        case .metadump:
            let facts = DumpWriter.ItemFacts(
                expiry: expiry,
                lastAccess: item.lastAccess,
                unique: item.unique,
                fetched: item.isFetched,
                classID: ItemClass.number,
                itemBytes: ItemClass.bytes(key: item.key.count, value: valueBytes),
                flags: item.flags
            )
            DumpWriter.metadumpItem(key: item.key, facts, to: &buffer)
        }
    }
}
