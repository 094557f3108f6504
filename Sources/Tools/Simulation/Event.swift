import ClusterCore
import HeapModule
import PeerProtocol
import Raft

/// Something that happens at a moment of virtual time.
struct Event {
    enum Kind {
        case datagram(from: Endpoint, node: Int, bytes: [UInt8], isStreamed: Bool)
        /// A call has reached the called machine.
        case called(Connection)
        case segment(Connection, toOpener: Bool, bytes: [UInt8])
        /// One end hears that the other is gone.
        case closed(Connection, toOpener: Bool)
        /// One end gives up by itself: what it sent was not acknowledged for long.
        case gaveUp(Connection, atOpener: Bool)
        case wake(Process, thread: Int)
        case post(Process, thread: Int, ThreadMessage)
        case exchange(Process, bytes: [UInt8], answerTo: Process?)
        /// The disk has so many changes of the cluster log; `number`: of the write, nil where the log was replaced.
        case synced(Process, Int, number: Int?)
        /// The disk has the generation in which the process goes on.
        case began(Process, generation: UInt64)
        /// A process that has become a new node starts again.
        case restart(node: Int)
        case clientInput(Client, life: Int)
        case clientTurn(Client)
        case check
    }

    var time: UInt64
    var kind: Kind
}

/// Events in the order of their time, and of their scheduling where that is equal.
struct EventQueue {
    /// What the heap moves about. The events themselves stay where they are: to move one counts all its references.
    private struct Ticket: Comparable {
        var time: UInt64
        var number: UInt64
        var place: Int

        static func < (left: Ticket, right: Ticket) -> Bool {
            left.time != right.time ? left.time < right.time : left.number < right.number
        }
    }

    private var tickets = Heap<Ticket>()
    private var kinds: [Event.Kind?] = []
    private var freePlaces: [Int] = []
    private var counter: UInt64 = 0

    var nextTime: UInt64? { tickets.min?.time }
    var count: Int { tickets.count }

    mutating func schedule(_ kind: Event.Kind, at time: UInt64) {
        counter += 1
        let place = freePlaces.popLast() ?? kinds.count
        if place == kinds.count { kinds.append(kind) } else { kinds[place] = kind }
        tickets.insert(Ticket(time: time, number: counter, place: place))
    }

    mutating func next() -> Event? {
        guard let ticket = tickets.popMin(), let kind = kinds[ticket.place].take() else { return nil }
        freePlaces.append(ticket.place)
        return Event(time: ticket.time, kind: kind)
    }
}
