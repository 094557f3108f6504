import ClusterCore
import PeerProtocol
import Raft
import SimulationSupport

/// Something that happens at a moment of virtual time.
enum Event {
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
        case disk(Process, DiskDriver.Event)
        /// A process that has become a new node starts again.
        case restart(node: Int)
        case startGateway(SimulatedNode, GatewayHandoff?)
        case clientInput(Client, life: Int)
        case clientTurn(Client)
        /// The next step of one of the `Applications`.
        case application(() -> Void)
        case check
    }
}

/// Times are nanoseconds since the start of the run.
typealias EventQueue = SimulationSupport.EventQueue<UInt64, Event.Kind>
