package import ClusterCore
package import Encryption

/// The messages between the control planes of nodes.
package enum ControlMessage: Hashable, Sendable {
    /// The sender's periodic status report.
    case report(NodeReport)
    /// A message of the cluster log. The stamp is in the frame's fields.
    case log([UInt8], stamp: [UInt8] = [])
    /// The sender is about to stop, and must get no more slices.
    case stopping
    /// An admin request that is forwarded to the receiver. `by` identifies the operator.
    case order(id: UInt64, NodeOrder, by: String = "")
    /// The result of that request; an empty `refusal` means success.
    case orderReply(id: UInt64, refusal: String)
    /// The sender's cluster keys. Travels on encrypted connections only.
    case keyRing(KeyRing)
    /// Asks for what a doctor check compares, and to try UDP towards the sender. `number` is the same in all rounds of
    /// a doctor check.
    case doctorCheck(number: UInt64, round: UInt8)
    case doctorReply(DoctorReply)
    /// Requests a read permit from the primary of slices that the sender replicates, and reports the sender's applied
    /// log index.
    case readRequest(ReadRequest)
    case readPermit(ReadPermit)
    /// A GET request that is forwarded to the receiver's admin port. `target` is its path and query.
    case question(id: UInt64, target: String)
    case answer(id: UInt64, PeerAnswer)
    case healthProbe(HealthProbe)
    case health(SicknessReport)
    /// Asks when the cluster last served. The time is by the sender's clock.
    case outageQuery(askedAt: Instant)
    case outageAnswer(OutageAnswer)
    /// Records for the receiver to merge into its list. They have secrets.
    case applications(ApplicationList, wantsConfirmation: Bool)
    /// The sender enforces the records with that digest.
    case applicationsConfirmed(digest: UInt64)
    /// The sender's `AccessOffer`. Only members that support cluster version 7 get it.
    case accessOffer(kinds: UInt8, ApplicationList)
}

/// What an admin port answered.
package struct PeerAnswer: Hashable, Sendable {
    /// The HTTP status code.
    package var status: UInt16
    package var body: [UInt8]

    package init(status: UInt16, body: [UInt8]) {
        self.status = status
        self.body = body
    }

    package init(status: UInt16, _ message: String) { self.init(status: status, body: Array(message.utf8)) }
}

/// A replica's request for a read permit.
package struct ReadRequest: FieldCoded, Hashable, Sendable {
    /// The start of the permit, by the sender's clock; nil if the sender only reports its applied index.
    package var askedAt: Instant?
    /// Up to here the sender has applied the log, in the branch with that id.
    package var appliedIndex: UInt64
    package var branch: UInt64
    /// How long the sender will use the permit.
    package var milliseconds: UInt16

    package init(askedAt: Instant?, appliedIndex: UInt64, branch: UInt64, milliseconds: UInt16) {
        self.askedAt = askedAt
        self.appliedIndex = appliedIndex
        self.branch = branch
        self.milliseconds = milliseconds
    }

    package init() { self.init(askedAt: nil, appliedIndex: 0, branch: 0, milliseconds: 0) }

    package mutating func code(_ field: inout FieldCoder) {
        var asked = askedAt?.nanoseconds
        field(&asked, nilAs: 0)
        askedAt = asked.map(Instant.init)
        field(&appliedIndex)
        field(&branch)
        field(&milliseconds)
    }
}

/// A primary's permission for a replica to serve reads.
package struct ReadPermit: FieldCoded, Hashable, Sendable {
    /// Echoed from the request.
    package var askedAt: Instant
    /// All replicas have what the primary wrote with an earlier version.
    package var settledVersion: UInt64
    /// The primary's time in Unix milliseconds. A replica must not serve items that may have expired by that clock.
    package var unixMilliseconds: UInt64

    package init(askedAt: Instant, settledVersion: UInt64, unixMilliseconds: UInt64) {
        self.askedAt = askedAt
        self.settledVersion = settledVersion
        self.unixMilliseconds = unixMilliseconds
    }

    package init() { self.init(askedAt: .distantFuture, settledVersion: 0, unixMilliseconds: 0) }

    package mutating func code(_ field: inout FieldCoder) {
        field(&askedAt.nanoseconds)
        field(&settledVersion)
        field(&unixMilliseconds)
    }
}

/// What an operator can ask of one node.
package enum NodeOrder: UInt8, Hashable, Sendable {
    case drain = 1
    /// Drains even if too few nodes remain for all replicas.
    case drainByForce = 2
    case undrain = 3
    /// Ends a rebalance pause.
    case resumeRebalancing = 4
}

/// The identity and state of a drain.
package struct DrainStamp: FieldCoded, Hashable, Sendable {
    /// All but `running` are final.
    package enum State: UInt8, Sendable {
        case running
        case done
        case failed
        case cancelled
    }

    /// `by` is truncated to this many bytes on the wire.
    package static let byBytesMax = 120

    /// Drawn by the node that is drained.
    package var number: UInt32
    package var state = State.running
    /// When it began, by that node's clock, and how long it has lasted.
    package var unixMilliseconds: UInt64
    package var milliseconds: UInt32 = 0
    /// Who began it.
    package var by: String

    package init(number: UInt32, unixMilliseconds: UInt64, by: String) {
        self.number = number
        self.unixMilliseconds = unixMilliseconds
        self.by = by
    }

    package init() { self.init(number: 0, unixMilliseconds: 0, by: "") }

    package mutating func code(_ field: inout FieldCoder) {
        field(&number)
        field(&state)
        field(&unixMilliseconds)
        field(&milliseconds)
        by = by.cut(toBytes: Self.byBytesMax)
        field(&by)
        field.require(by.utf8.count <= Self.byBytesMax)
    }
}

extension String {
    /// Truncates to at most `count` bytes of valid UTF-8.
    fileprivate func cut(toBytes count: Int) -> String {
        var text = self
        while text.utf8.count > count { text.unicodeScalars.removeLast() }
        return text
    }
}

/// A node's status, which it sends to all members so that any of them can answer admin requests.
package struct NodeReport: Hashable, Sendable {
    /// Slices that it is the primary of, and slices of which it has an in-sync replica, those included.
    package var primaries: UInt32 = 0
    package var storedSlices: UInt32 = 0
    /// Of the slices for which it is primary: those placed as desired, rebalancing, and under-replicated.
    package var settled: UInt32 = 0
    package var moving: UInt32 = 0
    package var underReplicated: UInt32 = 0
    /// In memory and on disk.
    package var items: UInt64 = 0
    /// In memory only.
    package var bytes: UInt64 = 0
    /// Drain progress: the node's slices at the start, those that remain, and the bytes moved. All 0 without a drain.
    package var drainTotal: UInt32 = 0
    package var drainLeft: UInt32 = 0
    package var sentBytes: UInt64 = 0
    /// The node can no longer persist the cluster log.
    package var hasDiskFailed = false
    /// Whether it may serve replica reads. This is assumed until the node has reported.
    package var readsReplicas = true
    /// Why a drain is blocked; empty if it is not.
    package var blocked = ""
    /// Its last drain; nil where it has had none.
    package var drain: DrainStamp?
    /// The node's own settings, which may differ from the cluster's. Nil until it has reported all of them.
    /// The properties below travel only with it.
    package var settings: ClusterSettings?
    /// How long a recent sync of its cluster log took.
    package var syncMilliseconds: UInt16 = 0
    package var hold = UpgradeHold()
    /// The largest item that it can store; 0 from a witness.
    package var itemBytesMax: UInt32 = 0
    /// Nil until the node has reported.
    package var diagnostics: NodeDiagnostics?
    /// Nil without a disk tier.
    package var diskTier: DiskTierReport?
    package var relaying = RelayReport()

    /// Of its items in memory and on disk.
    package var storedBytes: UInt64 { bytes &+ UInt64(clamping: diskTier?.liveBytes ?? 0) }

    /// `blocked` is truncated to this many bytes on the wire.
    package static let blockedBytesMax = 200
    /// The values of the byte that precedes the settings.
    private static let settingsCodes: (none: UInt8, tagged: UInt8) = (0, 2)
    /// The bits of the byte that says what follows the text.
    private static let partBits: (cacheAside: UInt8, diskTier: UInt8, settings: UInt8, relaying: UInt8) = (
        1, 2, 64, 128
    )

    package init() {}

    func appendFields(to buffer: inout ByteBuffer) {
        for count in [primaries, storedSlices, settled, moving, underReplicated, drainTotal, drainLeft] {
            buffer.appendInteger(count)
        }
        for count in [items, bytes, sentBytes] { buffer.appendInteger(count) }
        buffer.append((hasDiskFailed ? 1 : 0) | (readsReplicas ? 2 : 0))
        buffer.append(drain == nil ? 0 : 1)
        drain?.append(to: &buffer)
        buffer.append(settings == nil ? Self.settingsCodes.none : Self.settingsCodes.tagged)
        guard let settings else { return }
        // The fields have no room for lists, so the other settings follow the text.
        settings.basics.append(to: &buffer)
        buffer.appendInteger(syncMilliseconds)
        buffer.appendInteger(hold.serial)
        buffer.appendInteger(hold.version)
        buffer.appendInteger(itemBytesMax)
        guard let diagnostics else { return }
        diagnostics.append(to: &buffer)
        if diagnostics.furtherProblems != 0 || diagnostics.blockedWrites != nil {
            buffer.append(diagnostics.furtherProblems)
        }
        diagnostics.blockedWrites?.append(to: &buffer)
    }

    func appendText(to buffer: inout ByteBuffer) {
        buffer.appendShortText(blocked.cut(toBytes: Self.blockedBytesMax))
        guard let settings else { return }
        let isWhole = settings.withoutCacheAside != settings.basics || settings.cacheAside.hasOwnNoWaitPrefixes
        var parts = isWhole ? Self.partBits.settings : settings.cacheAside.isOn ? Self.partBits.cacheAside : 0
        if diskTier != nil { parts |= Self.partBits.diskTier }
        if !relaying.isEmpty { parts |= Self.partBits.relaying }
        guard parts != 0 else { return }
        buffer.append(parts)
        if isWhole { settings.append(to: &buffer) }
        if parts & Self.partBits.cacheAside != 0 { settings.cacheAside.append(to: &buffer) }
        diskTier?.append(to: &buffer)
        if !relaying.isEmpty { relaying.append(to: &buffer) }
    }

    init(_ fields: inout ByteReader, text: inout ByteReader) throws(MalformedBytes) {
        primaries = try fields.integer()
        storedSlices = try fields.integer()
        settled = try fields.integer()
        moving = try fields.integer()
        underReplicated = try fields.integer()
        drainTotal = try fields.integer()
        drainLeft = try fields.integer()
        items = try fields.integer()
        bytes = try fields.integer()
        sentBytes = try fields.integer()
        let flags = try fields.integer(UInt8.self)
        guard flags < 4 else { throw MalformedBytes() }
        hasDiskFailed = flags & 1 != 0
        readsReplicas = flags & 2 != 0
        if try fields.integer(UInt8.self) != 0 { drain = try DrainStamp(&fields) }
        if case let code = try fields.integer(UInt8.self), code != Self.settingsCodes.none {
            guard code == Self.settingsCodes.tagged else { throw MalformedBytes() }
            settings = try ClusterSettings(&fields)
            syncMilliseconds = try fields.integer()
            hold.serial = try fields.integer()
            hold.version = try fields.integer()
            itemBytesMax = try fields.integer()
            if fields.remaining >= NodeDiagnostics.encodedBytes { diagnostics = try NodeDiagnostics(&fields) }
            if fields.remaining > 0 { diagnostics?.furtherProblems = try fields.integer() }
            if fields.remaining >= BlockedWrites.encodedBytes {
                diagnostics?.blockedWrites = try BlockedWrites(&fields)
            }
        }
        blocked = try text.shortText()
        guard settings != nil, text.remaining > 0 else { return }
        let parts = try text.integer(UInt8.self)
        let known = Self.partBits.cacheAside | Self.partBits.diskTier | Self.partBits.settings | Self.partBits.relaying
        guard parts != 0, parts & ~known == 0 else { throw MalformedBytes() }
        if parts & Self.partBits.settings != 0 { settings = try ClusterSettings(&text) }
        if parts & Self.partBits.cacheAside != 0 { settings = settings?.with(try CacheAsideSettings(&text)) }
        if parts & Self.partBits.diskTier != 0 { diskTier = try DiskTierReport(&text) }
        if parts & Self.partBits.relaying != 0 { relaying = try RelayReport(&text) }
    }
}

/// A member's answer to one round of a doctor check.
package struct DoctorReply: Hashable, Sendable {
    package var number: UInt64
    package var round: UInt8
    /// Milliseconds since 1970 by the answering node's wall clock.
    package var unixMilliseconds: UInt64
    /// Something came from the asking node by UDP since the doctor check's first round.
    package var hasHeardDatagrams: Bool
    /// The answering node sends and takes gossip by UDP.
    package var usesDatagrams: Bool
    /// The answering node's own connections to the asking one work.
    package var isConnected: Bool
    /// Settings that should be equal on all nodes, as `name=value` with spaces between; at most 255 bytes.
    package var settings: String
    /// All settings, as lines `key = value`.
    package var allSettings: String

    package init(
        number: UInt64,
        round: UInt8,
        unixMilliseconds: UInt64,
        hasHeardDatagrams: Bool,
        usesDatagrams: Bool,
        isConnected: Bool,
        settings: String,
        allSettings: String = ""
    ) {
        self.number = number
        self.round = round
        self.unixMilliseconds = unixMilliseconds
        self.hasHeardDatagrams = hasHeardDatagrams
        self.usesDatagrams = usesDatagrams
        self.isConnected = isConnected
        self.settings = settings
        self.allSettings = allSettings
    }

    func appendFields(to buffer: inout ByteBuffer) {
        buffer.appendInteger(number)
        buffer.append(round)
        buffer.appendInteger(unixMilliseconds)
        buffer.append((hasHeardDatagrams ? 1 : 0) | (usesDatagrams ? 2 : 0) | (isConnected ? 4 : 0))
    }

    init(_ fields: inout ByteReader, text: inout ByteReader) throws(MalformedBytes) {
        number = try fields.integer()
        round = try fields.integer()
        unixMilliseconds = try fields.integer()
        let flags = try fields.integer(UInt8.self)
        guard flags < 8 else { throw MalformedBytes() }
        hasHeardDatagrams = flags & 1 != 0
        usesDatagrams = flags & 2 != 0
        isConnected = flags & 4 != 0
        settings = try text.shortText()
        let count = Int(try text.integer(UInt32.self))
        guard let all = String(validating: try text.bytes(count), as: UTF8.self) else { throw MalformedBytes() }
        allSettings = all
    }
}

extension ControlMessage {
    /// Appends the message as a frame.
    package func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(kind, in: &buffer)
        appendFields(to: &buffer)
        Frame.endFields(start, in: &buffer)
        appendRest(to: &buffer)
        Frame.end(start, in: &buffer)
    }

    private func appendFields(to buffer: inout ByteBuffer) {
        switch self {
        case .report(let report): report.appendFields(to: &buffer)
        case .order(let id, let order, let by):
            buffer.appendInteger(id)
            buffer.append(order.rawValue)
            buffer.appendShortText(by.cut(toBytes: DrainStamp.byBytesMax))
        case .orderReply(let id, _): buffer.appendInteger(id)
        case .doctorCheck(let number, let round):
            buffer.appendInteger(number)
            buffer.append(round)
        case .doctorReply(let reply): reply.appendFields(to: &buffer)
        case .readRequest(let request): request.append(to: &buffer)
        case .readPermit(let permit): permit.append(to: &buffer)
        case .healthProbe(let probe): probe.appendFields(to: &buffer)
        case .health(let report): report.appendFields(to: &buffer)
        case .outageQuery(let askedAt): buffer.appendInteger(askedAt.nanoseconds)
        case .outageAnswer(let answer): answer.append(to: &buffer)
        case .applications(_, let wantsConfirmation): buffer.append(wantsConfirmation ? 1 : 0 as UInt8)
        case .applicationsConfirmed(let digest): buffer.appendInteger(digest)
        case .accessOffer(let kinds, _): buffer.append(kinds)
        case .question(let id, _): buffer.appendInteger(id)
        case .answer(let id, let answer):
            buffer.appendInteger(id)
            buffer.appendInteger(answer.status)
        case .log(_, let stamp):
            buffer.append(UInt8(stamp.count))
            buffer.append(stamp)
        case .stopping, .keyRing: break
        }
    }

    /// Appends what follows the frame's fields: lists and strings.
    private func appendRest(to buffer: inout ByteBuffer) {
        switch self {
        case .report(let report): report.appendText(to: &buffer)
        case .healthProbe(let probe): probe.appendPadding(to: &buffer)
        case .health(let report): report.appendList(to: &buffer)
        case .log(let message, _): buffer.append(message)
        case .orderReply(_, let refusal): buffer.append(refusal)
        case .keyRing(let ring): buffer.append(ring.encoded)
        case .question(_, let target): buffer.append(target)
        case .answer(_, let answer): buffer.append(answer.body)
        case .doctorReply(let reply):
            buffer.appendShortText(reply.settings)
            buffer.appendInteger(UInt32(reply.allSettings.utf8.count))
            buffer.append(reply.allSettings)
        case .applications(let list, _), .accessOffer(_, let list): list.append(to: &buffer)
        case .applicationsConfirmed: break
        case .stopping, .order, .doctorCheck, .readRequest, .readPermit, .outageQuery, .outageAnswer: break
        }
    }

    /// Reads the body of a control frame; nil for a frame of another family.
    package init?(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        switch kind {
        case .report: self = .report(try NodeReport(&fields, text: &reader))
        case .log:
            let count = Int(try fields.integer(UInt8.self))
            self = .log(Array(try reader.rest()), stamp: Array(try fields.bytes(count)))
        case .order:
            let id = try fields.integer(UInt64.self)
            guard let order = NodeOrder(rawValue: try fields.integer()) else { throw MalformedBytes() }
            self = .order(id: id, order, by: try fields.shortText())
        case .orderReply:
            let id = try fields.integer(UInt64.self)
            guard let refusal = String(validating: try reader.rest(), as: UTF8.self) else { throw MalformedBytes() }
            self = .orderReply(id: id, refusal: refusal)
        case .keyRing: self = .keyRing(try KeyRing(encoded: try reader.rest()))
        case .doctorCheck:
            let number = try fields.integer(UInt64.self)
            self = .doctorCheck(number: number, round: try fields.integer())
        case .doctorReply: self = .doctorReply(try DoctorReply(&fields, text: &reader))
        case .stopping: self = .stopping
        case .readRequest: self = .readRequest(try ReadRequest(&fields))
        case .readPermit: self = .readPermit(try ReadPermit(&fields))
        case .healthProbe: self = .healthProbe(try HealthProbe(&fields, padding: &reader))
        case .health: self = .health(try SicknessReport(&fields, list: &reader))
        case .outageQuery: self = .outageQuery(askedAt: Instant(nanoseconds: try fields.integer()))
        case .outageAnswer: self = .outageAnswer(try OutageAnswer(&fields))
        case .applications:
            self = .applications(try ApplicationList(&reader), wantsConfirmation: try fields.integer(UInt8.self) != 0)
        case .applicationsConfirmed: self = .applicationsConfirmed(digest: try fields.integer())
        case .accessOffer: self = .accessOffer(kinds: try fields.integer(), try ApplicationList(&reader))
        case .question:
            let id = try fields.integer(UInt64.self)
            guard let target = String(validating: try reader.rest(), as: UTF8.self) else { throw MalformedBytes() }
            self = .question(id: id, target: target)
        case .answer:
            let id = try fields.integer(UInt64.self)
            let status = try fields.integer(UInt16.self)
            self = .answer(id: id, PeerAnswer(status: status, body: Array(try reader.rest())))
        case .hello, .request, .response, .entry, .acknowledgement, .offer, .refusal, .end, .exchange,
            .exchangeReply, .accesses, .pull, .comparison, .evictions, .repair, .gossip, .topologyRequest, .topology,
            .leaseRequest, .lease, .grantRequest, .grant, .gatewayNews:
            return nil
        }
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }

    private var kind: Frame.Kind {
        switch self {
        case .report: .report
        case .log: .log
        case .stopping: .stopping
        case .order: .order
        case .orderReply: .orderReply
        case .keyRing: .keyRing
        case .doctorCheck: .doctorCheck
        case .doctorReply: .doctorReply
        case .readRequest: .readRequest
        case .readPermit: .readPermit
        case .healthProbe: .healthProbe
        case .health: .health
        case .outageQuery: .outageQuery
        case .outageAnswer: .outageAnswer
        case .applications: .applications
        case .applicationsConfirmed: .applicationsConfirmed
        case .accessOffer: .accessOffer
        case .question: .question
        case .answer: .answer
        }
    }
}
