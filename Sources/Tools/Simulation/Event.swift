import ClusterCore
import PeerProtocol
import Raft
import SimulationSupport

/// Something that happens at a moment of virtual time.
enum Event {
    enum Kind {
        case datagram(from: Endpoint, node: Int, bytes: [UInt8], isStreamed: Bool)
        /// A connection attempt has reached the target machine.
        case called(Connection)
        case segment(Connection, toOpener: Bool, bytes: [UInt8])
        /// One end learns that the other has closed.
        case closed(Connection, toOpener: Bool)
        /// One end times out, because its data has not been acknowledged.
        case gaveUp(Connection, atOpener: Bool)
        case wake(Process, thread: Int)
        case post(Process, thread: Int, ThreadMessage)
        case exchange(Process, bytes: [UInt8], answerTo: Process?)
        /// That many changes of the cluster log are synced. `number` is the write's; nil if the log was replaced.
        case synced(Process, Int, number: Int?)
        /// The process's next generation is on disk.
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
