/// Like `ParseStep`, but without the request, which the parser writes to an `inout` parameter. A request is large, and
/// copying it between calls would take longer than parsing it.
enum ParseOutcome {
    case needMore(hint: Int)
    case accepted(consumed: Int)
    case refused(Refusal, consumed: Int)
    /// A store too large.
    case refusedStore(consumed: Int)
    case close
}

/// The framing state that the parsers of all protocols keep between calls.
struct Framing: Sendable {
    /// The largest item, in bytes, with memcached's overhead.
    let itemBytesMax: Int
    /// How many bytes the request at the front needs; 0 if that is not known yet.
    var wantedCount = 0
    /// How many bytes of a refused value are still to come.
    var swallowCount = 0
    /// Nothing is read any more.
    var isClosed = false

    init(itemBytesMax: Int) {
        precondition(itemBytesMax > 0, "an item of \(itemBytesMax) bytes holds nothing")
        self.itemBytesMax = itemBytesMax
    }

    mutating func wait(for count: Int) -> ParseOutcome {
        wantedCount = count
        return .needMore(hint: count)
    }

    mutating func close() -> ParseOutcome {
        isClosed = true
        return .close
    }

    /// Refuses the request, and skips `skipped` bytes after the consumed ones.
    mutating func refuse(_ refusal: Refusal, consumed: Int, skipping skipped: Int) -> ParseOutcome {
        swallowCount = skipped
        return .refused(refusal, consumed: consumed)
    }

    /// Refuses the request, and closes the connection after the error.
    mutating func refuseAndClose(_ refusal: Refusal, consumed: Int) -> ParseOutcome {
        isClosed = true
        var last = refusal
        last.closes = true
        return .refused(last, consumed: consumed)
    }

    func isTooLarge(keyLength: Int, valueLength: Int) -> Bool {
        ProtocolLimits.itemOverheadBytes &+ keyLength &+ valueLength > itemBytesMax
    }
}
