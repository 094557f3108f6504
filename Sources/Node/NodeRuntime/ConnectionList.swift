/// A list of connections, without owning them: their thread does.
final class ConnectionList<Connection: AnyObject> {
    /// Allocated separately, as in `ClientSession.Storage`.
    private struct State {
        var items: UnsafeMutablePointer<Unmanaged<Connection>>
        var capacity = 64
        var count = 0
    }

    private let state: UnsafeMutablePointer<State>

    init() {
        state = .allocate(capacity: 1)
        state.initialize(to: State(items: .allocate(capacity: 64)))
    }

    deinit {
        state.pointee.items.deallocate()
        state.deallocate()
    }

    var count: Int { state.pointee.count }
    var isEmpty: Bool { state.pointee.count == 0 }

    func append(_ connection: Connection) {
        let count = state.pointee.count
        if count == state.pointee.capacity {
            let replacement = UnsafeMutablePointer<Unmanaged<Connection>>.allocate(capacity: count * 2)
            replacement.update(from: state.pointee.items, count: count)
            state.pointee.items.deallocate()
            state.pointee.items = replacement
            state.pointee.capacity = count * 2
        }
        state.pointee.items[count] = .passUnretained(connection)
        state.pointee.count = count + 1
    }

    /// Takes all connections, oldest first; what `body` appends is taken too.
    func empty(_ body: (Connection) -> Void) {
        var index = 0
        while index < state.pointee.count {
            state.pointee.items[index]._withUnsafeGuaranteedRef { body($0) }
            index += 1
        }
        state.pointee.count = 0
    }

    /// A copy, oldest first.
    var all: [Connection] { (0..<state.pointee.count).map { state.pointee.items[$0].takeUnretainedValue() } }

    func exchange(with other: ConnectionList) {
        let mine = state.pointee
        state.pointee = other.state.pointee
        other.state.pointee = mine
    }
}
