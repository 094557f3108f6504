import ClusterCore
import PeerProtocol
import SliceTable

/// What a shard knows of the members' lives: it changes seldom, and is asked several times whenever a slice is looked at.
struct PeerDirectory: Sendable {
    struct Peer: Sendable {
        var life: Life
        /// Where the log's table has it; nil: it does not take part yet.
        var slot: NodeSlot?
        /// Whether every connection to it works, and it is not known to be down.
        var isReachable: Bool
        /// Since when not.
        var unreachableSince: Instant?
        /// It said that it stops: what it has counts until then, and it is given nothing new.
        var isStopping: Bool
        /// When a copy there was late the last time.
        var lateAt: Instant?
        /// What the last turn of the clock found.
        var isLate = false

        /// Whether it can be given slices that it does not have.
        var canLearn: Bool { isReachable && !isStopping }
    }

    /// What slices ask of the member in a slot.
    struct Place: Sendable {
        /// Nobody where this node does not know the life in the slot.
        var number = PeerNumber.none
        /// See `Asker`.
        var tag: UInt32 = 0
        var isReachable = false
        var isStopping = false
        var isLate = false

        /// As for `Peer`.
        var canLearn: Bool { isReachable && !isStopping }
    }

    private(set) var members: [PeerNumber: Peer] = [:] { didSet { refresh() } }
    private var places: [Place] = []
    /// By number.
    private var slots: [NodeSlot?] = []
    private var lives: [Life?] = []

    subscript(number: PeerNumber) -> Peer? {
        get { members[number] }
        _modify { yield &members[number] }
    }

    subscript(slot slot: NodeSlot) -> Place { Int(slot) < places.count ? places[Int(slot)] : Place() }

    func slot(of number: PeerNumber) -> NodeSlot? { Int(number.value) < slots.count ? slots[Int(number.value)] : nil }

    func life(of number: PeerNumber) -> Life? { Int(number.value) < lives.count ? lives[Int(number.value)] : nil }

    private mutating func refresh() {
        lives.removeAll(keepingCapacity: true)
        places.removeAll(keepingCapacity: true)
        slots.removeAll(keepingCapacity: true)
        for (number, peer) in members {
            while lives.count <= Int(number.value) { lives.append(nil) }
            lives[Int(number.value)] = peer.life
            guard let slot = peer.slot else { continue }
            while places.count <= Int(slot) { places.append(Place()) }
            while slots.count <= Int(number.value) { slots.append(nil) }
            slots[Int(number.value)] = slot
            // Of two lives in a slot the later one is there now.
            guard places[Int(slot)].number < number else { continue }
            places[Int(slot)] = Place(
                number: number,
                tag: Asker.tag(of: peer.life),
                isReachable: peer.isReachable,
                isStopping: peer.isStopping,
                isLate: peer.isLate
            )
        }
    }
}
