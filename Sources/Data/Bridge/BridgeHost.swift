package import Accounts
import ClusterCore

/// The I/O that a bridge needs. No method may call back into the bridge before it returns.
package protocol BridgeHost: AnyObject {
    /// Starts to connect, and sets the connection's `address`. Output waits until it is established.
    func connect(_ connection: Connection, to side: Side)
    /// Returns when the state is on disk.
    func save(_ state: SavedState) throws(BridgeError)
    /// Checks a password, and later calls `BridgeCore.finishLogin`.
    func check(_ attempt: LoginAttempt)
    func log(_ event: BridgeEvent)
}

package enum BridgeEvent {
    case entered(Phase)
    case unavailable(Side, reason: String)
    case available(Side)
    case directClients(String)
    case flushedOldServer
    /// `connectionsMax` is reached.
    case refusedClient
}

/// Why an operator's request was refused, with the remedy.
package struct BridgeError: Error, CustomStringConvertible {
    package enum Check: String, Sendable {
        case phase, busy, unavailable, drain, disk, flush, listing
        case directClients = "direct-clients"
        case notEmpty = "not-empty"
        case notHenge = "not-henge"
        case tooSmall = "too-small"
    }

    package let check: Check
    package let description: String

    package init(_ check: Check, _ description: String) { (self.check, self.description) = (check, description) }
}

/// Totals since the process started.
package struct BridgeCounts: Sendable {
    package var requests = 0
    package var hits = 0
    package var movedItems = 0
    package var droppedItems = 0
    package var conflicts = 0
    package var failedMoves = 0
    package var unmovedRequests = 0
    package var abandonedRequests = 0
    package var invalidRequests = 0
    package var targetFailures = 0
    package var pausedReads = 0
    package var refusedConnections = 0
    package var expiredConnections = 0
    package var refusedLogins = 0
    package var refusedSteps = 0
    package var directConnections = 0
}

/// What all parts of a bridge share.
final class BridgeContext {
    private(set) var configuration: BridgeConfiguration
    unowned let host: any BridgeHost
    var now: Now
    var counts = BridgeCounts()
    /// When a login was last refused that only a users file could admit.
    var lastUnknownLogin: Instant?

    init(_ configuration: BridgeConfiguration, host: any BridgeHost, now: Now) {
        self.configuration = configuration
        self.host = host
        self.now = now
    }

    var rules: BridgeRules { configuration.rules }

    func adopt(_ users: Users) { configuration.users = users }

    /// False if there is no `start`.
    func hasElapsed(_ milliseconds: UInt64, since start: Instant?) -> Bool {
        start.map { now.instant.milliseconds(since: $0) >= milliseconds } ?? false
    }
}
