import ClusterCore
import MembershipSimulation

@testable import Membership

/// The inputs for one part of `Membership`: the view of node 0, a clock and random numbers.
struct PartFixture {
    var view: MemberView
    var numbers = NumberSource(seed: 1)
    var output = MembershipOutput()
    var now = Instant(nanoseconds: 1_000_000_000_000)

    /// Node 0 has joined a cluster with the nodes 1 to `others`. With nil, it is still seeking.
    init(others: Int?, _ configuration: MembershipConfiguration = .init()) {
        view = MemberView(configuration, own: Self.record(0, lifecycle: others == nil ? .joining : .up))
        guard let others else { return }
        view.join()
        for number in 0..<others { _ = view.insert(Self.record(number + 1), ageSeconds: 0, now: now) }
    }

    static func record(_ number: Int, lifecycle: Lifecycle = .up) -> MemberRecord {
        let endpoint = address(number)
        return MemberRecord(
            id: id(number),
            generation: 1,
            lifecycle: lifecycle,
            name: "n\(number)",
            client: endpoint,
            cluster: endpoint,
            admin: endpoint
        )
    }

    static func id(_ number: Int) -> NodeID { NodeID(high: 1, low: UInt64(number)) }

    static func address(_ number: Int) -> Endpoint { GossipSimulator.endpoint(number) }

    mutating func wait(_ milliseconds: UInt64) { now = now.advanced(byMilliseconds: milliseconds) }

    /// Changes the record of a member. No member may have been removed before.
    @discardableResult
    mutating func change(_ number: Int, _ edit: (inout MemberRecord) -> Void) -> MemberChange {
        var record = view[number - 1]
        edit(&record)
        return view.replace(at: number - 1, with: record, ageSeconds: 0, now: now)
    }

    func arrival(from number: Int, isStreamed: Bool = false) -> Arrival {
        Arrival(endpoint: Self.address(number), isStreamed: isStreamed, time: now)
    }

    /// Empties the output, and returns its messages and its effects.
    mutating func take() -> (messages: [MembershipOutput.Message], effects: [MembershipEffect]) {
        var (messages, effects): ([MembershipOutput.Message], [MembershipEffect]) = ([], [])
        for item in output.items {
            switch item {
            case .effect(let effect): effects.append(effect)
            case .message(let message): messages.append(message)
            case .gossip(let entries, let receivers):
                messages += receivers.map {
                    .init(
                        body: .update(sequence: 0),
                        endpoint: $0.endpoint,
                        target: $0.id,
                        entries: entries,
                        route: .usual
                    )
                }
            }
        }
        output = MembershipOutput()
        return (messages, effects)
    }
}

extension MembershipOutput.Message {
    /// The sequence number or nonce that a reply repeats.
    var number: UInt32? {
        switch body {
        case .ping(let probe): probe.sequence
        case .update(let number), .pull(let number, _, _): number
        case .hello(let hello): hello.nonce
        default: nil
        }
    }
}
