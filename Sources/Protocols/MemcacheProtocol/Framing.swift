/// What a protocol's parser found at the front: as `ParseStep`, but that the request is where the parser was told to
/// write it. It is large, and copying it from call to call took longer than reading it.
enum ParseOutcome {
    case needMore(hint: Int)
    case accepted(consumed: Int)
    case refused(Refusal, consumed: Int)
    /// A store too large.
    case refusedStore(consumed: Int)
    case close
}

/// Where requests begin in what a client sends: what the parsers of the protocols know beyond the request at the front.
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

    /// Answers and goes on `skipped` bytes behind those that are consumed.
    mutating func refuse(_ refusal: Refusal, consumed: Int, skipping skipped: Int) -> ParseOutcome {
        swallowCount = skipped
        return .refused(refusal, consumed: consumed)
    }

    /// Answers, for the last time.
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
