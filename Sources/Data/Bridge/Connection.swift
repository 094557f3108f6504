package import ClusterCore

/// The buffers of a TCP connection. The host fills `input`, sends `output`, and reports to `BridgeCore.handle`.
package final class Connection {
    package enum Event {
        /// Input has arrived, or output was sent while `reportsSends` was true.
        case progress
        /// The peer has closed its side. Some of its input may be unread.
        case peerClosed
        case endOfInput
        case failed(String)
    }

    package enum State {
        case open
        /// The host shuts down the sending side once the output is sent.
        case halfClosed
        /// The host closes the socket and reports nothing more.
        case closed
    }

    package var input = ByteBuffer(capacity: 0)
    package var output = TransmitBuffer(capacity: 0)
    /// Whether the socket has no room. With TLS, bytes may then be unsent although `output` is empty.
    package var isBlocked = false
    /// The address of the end that connected.
    package var address: Endpoint?
    /// Set by the host. Called when `output`, `state` or `wantsInput` has changed.
    package var onChange: (() -> Void)?
    package private(set) var state = State.open
    package private(set) var wantsInput = true
    /// Set by the owner.
    var onEvent: (() -> Void)?
    /// Whether the owner waits for the last of the output to be sent.
    var isLingering = false
    private(set) var hasPeerClosed = false
    /// Why no more input will arrive; nil while it may.
    private(set) var ending: String?

    package init() {}

    package var reportsSends: Bool { isLingering || isCongested }
    var hasSentAll: Bool { state == .closed || (output.isEmpty && !isBlocked) }
    var isCongested: Bool { output.unsentBytes >= Limits.bufferBytes }

    func handle(_ event: Event) {
        let owner = onEvent
        switch event {
        case .progress: break
        case .peerClosed: hasPeerClosed = true
        case .endOfInput:
            setReading(false)
            (hasPeerClosed, ending) = (true, "the connection was closed")
        case .failed(let reason): close(reason)
        }
        owner?()
    }

    func write(_ body: (inout ByteBuffer) -> Void) {
        guard state == .open else { return }
        // Otherwise the host already knows that there is output.
        if output.isEmpty { onChange?() }
        body(&output.buffer)
    }

    func consume(_ count: Int) {
        if count == input.count {
            input.removeAll(shrinkingTo: BufferPool.bufferBytes)
        } else {
            input.removeFirst(count)
        }
    }

    /// - Returns: whether this paused the input.
    @discardableResult
    func setReading(_ isWanted: Bool) -> Bool {
        guard isWanted != wantsInput, ending == nil else { return false }
        wantsInput = isWanted
        onChange?()
        return !isWanted
    }

    func halfClose() {
        guard state == .open else { return }
        state = .halfClosed
        onChange?()
    }

    /// Discards the output. Input that has arrived stays readable.
    func close(_ reason: String = "the bridge closed the connection") {
        (state, hasPeerClosed, ending, onEvent) = (.closed, true, ending ?? reason, nil)
        output.removeAll()
        onChange.take()?()
    }
}

typealias Bytes = UnsafeRawBufferPointer

extension UnsafeRawBufferPointer {
    func part(from start: Int, count: Int? = nil) -> Bytes {
        Bytes(rebasing: self[start..<(count.map { start + $0 } ?? self.count)])
    }

    @inline(__always)
    func hasPrefix(_ text: StaticString) -> Bool {
        starts(with: Bytes(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// The value of up to 18 decimal digits; nil for anything else.
    var decimal: Int? {
        guard (1...18).contains(count), allSatisfy({ $0 &- UInt8(ascii: "0") < 10 }) else { return nil }
        return reduce(0) { $0 * 10 + Int($1 - UInt8(ascii: "0")) }
    }

    var text: String { String(decoding: self, as: UTF8.self) }
}
