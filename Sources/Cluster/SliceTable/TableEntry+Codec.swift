package import ClusterCore

// How entries about slices lie in the log's commands. Integers are little-endian; a run of slices is its first one and
// the one after its last, of two bytes each. What does not fit is an error.

extension ByteReader {
    /// Reads an element count, and checks that the remaining input has `size` bytes for each element.
    mutating func count(ofBytes size: Int) throws(MalformedBytes) -> Int {
        let count = Int(try integer(UInt32.self))
        guard count <= remaining / size else { throw MalformedBytes() }
        return count
    }

    mutating func nodeGenerations() throws(MalformedBytes) -> [NodeGeneration] {
        var result: [NodeGeneration] = []
        for _ in 0..<(try count(ofBytes: 24)) { result.append(try nodeGeneration()) }
        return result
    }

    fileprivate mutating func run() throws(MalformedBytes) -> Range<Int> {
        let first = Int(try integer(UInt16.self))
        let end = Int(try integer(UInt16.self))
        guard first < end, end <= Slice.count else { throw MalformedBytes() }
        return first..<end
    }

    fileprivate mutating func assignments() throws(MalformedBytes) -> [SliceAssignment] {
        var result: [SliceAssignment] = []
        for _ in 0..<(try count(ofBytes: 8)) {
            let run = try run()
            result.append(SliceAssignment(run, to: try nodeGenerations()))
        }
        return result
    }

    fileprivate mutating func change(_ kind: TableEntry.Kind) throws(MalformedBytes) -> SliceChange {
        let sender = try nodeGeneration()
        let knownIndex: UInt64 = try integer()
        let action: SliceChange.Action =
            switch kind {
            case .drop: .drop(try nodeGeneration())
            case .add: .add(try nodeGeneration())
            case .transfer: .transfer(to: try nodeGeneration())
            default: .settle
            }
        return SliceChange(action, sender: sender, knownIndex: knownIndex, slices: try runs())
    }

    fileprivate mutating func losses() throws(MalformedBytes) -> [SliceLoss] {
        var result: [SliceLoss] = []
        for _ in 0..<(try count(ofBytes: 8)) {
            let nodeGenerations = try nodeGenerations()
            result.append(SliceLoss(try runs(), of: nodeGenerations))
        }
        return result
    }

    fileprivate mutating func runs() throws(MalformedBytes) -> [Range<Int>] {
        var slices: [Range<Int>] = []
        for _ in 0..<(try count(ofBytes: 4)) { slices.append(try run()) }
        return slices
    }
}

extension ByteBuffer {
    fileprivate mutating func append(_ run: Range<Int>) {
        precondition(run.lowerBound >= 0 && run.upperBound <= Slice.count, "\(run) is no run of slices")
        appendInteger(UInt16(run.lowerBound))
        appendInteger(UInt16(run.upperBound))
    }

    fileprivate mutating func append(_ assignments: [SliceAssignment]) {
        appendInteger(UInt32(assignments.count))
        for assignment in assignments {
            append(assignment.slices)
            append(assignment.owners)
        }
    }

    fileprivate mutating func append(_ nodeGenerations: [NodeGeneration]) {
        appendInteger(UInt32(nodeGenerations.count))
        for nodeGeneration in nodeGenerations { append(nodeGeneration) }
    }

    fileprivate mutating func append(_ losses: [SliceLoss]) {
        appendInteger(UInt32(losses.count))
        for loss in losses {
            append(loss.nodeGenerations)
            append(loss.slices)
        }
    }

    fileprivate mutating func append(_ change: SliceChange) {
        append(change.sender)
        appendInteger(change.knownIndex)
        switch change.action {
        case .drop(let replica), .add(let replica), .transfer(let replica): append(replica)
        case .settle: break
        }
        append(change.slices)
    }

    fileprivate mutating func append(_ runs: [Range<Int>]) {
        appendInteger(UInt32(runs.count))
        for run in runs { append(run) }
    }
}

extension TableEntry {
    fileprivate enum Kind: UInt8 {
        case drop = 1
        case add
        case transfer
        case settle
        case end
        case over
        case startEmpty
        case resume
        case begin
        case weigh
        case comeBack
        case configure
        case quarantine
        case abandon
        case outage
        case applications
    }

    private var kind: Kind {
        switch self {
        case .change(let change):
            switch change.action {
            case .drop: .drop
            case .add: .add
            case .transfer: .transfer
            case .settle: .settle
            }
        case .end: .end
        case .over: .over
        case .startEmpty: .startEmpty
        case .resume: .resume
        case .begin: .begin
        case .weigh: .weigh
        case .comeBack: .comeBack
        case .configure: .configure
        case .quarantine: .quarantine
        case .abandon: .abandon
        case .outage: .outage
        case .applications: .applications
        }
    }

    /// Appends the entry; a command of the log is one or more of them. Runs must be of slices that there are, and not
    /// empty.
    package func encode(into buffer: inout ByteBuffer) {
        buffer.append(kind.rawValue)
        switch self {
        case .change(let change): buffer.append(change)
        case .end(let nodeGeneration, let isOver, let reassignments):
            buffer.append(nodeGeneration)
            buffer.append(isOver ? 1 as UInt8 : 0)
            buffer.append(reassignments)
        case .over(let nodeGeneration), .begin(let nodeGeneration), .abandon(let nodeGeneration):
            buffer.append(nodeGeneration)
        case .startEmpty(let assignments, let knownIndex):
            buffer.appendInteger(knownIndex)
            buffer.append(assignments)
        case .weigh(let other, let slices):
            buffer.appendInteger(other)
            buffer.appendInteger(slices)
        case .comeBack(let nodeGeneration, let emptied, let lost):
            buffer.append(nodeGeneration)
            buffer.append(emptied)
            buffer.append(lost)
        case .resume(let nodeGeneration, let last):
            buffer.append(nodeGeneration)
            buffer.appendInteger(last)
        case .configure(let profile): profile.append(to: &buffer)
        case .quarantine(let quarantine): quarantine.append(to: &buffer)
        case .outage(let outage): outage.append(to: &buffer)
        case .applications(let list): list.append(to: &buffer)
        }
    }

    /// Reads the entries of a command; all bytes must belong to them.
    package static func entries(decoding bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> [TableEntry] {
        var reader = ByteReader(bytes)
        var result: [TableEntry] = []
        while reader.remaining > 0 {
            guard let kind = Kind(rawValue: try reader.integer()) else { throw MalformedBytes() }
            switch kind {
            case .drop, .add, .transfer, .settle: result.append(.change(try reader.change(kind)))
            case .end:
                let nodeGeneration = try reader.nodeGeneration()
                let isOver: UInt8 = try reader.integer()
                guard isOver < 2 else { throw MalformedBytes() }
                result.append(.end(nodeGeneration, isOver: isOver == 1, reassignments: try reader.assignments()))
            case .over: result.append(.over(try reader.nodeGeneration()))
            case .begin: result.append(.begin(try reader.nodeGeneration()))
            case .startEmpty:
                let knownIndex: UInt64 = try reader.integer()
                result.append(.startEmpty(try reader.assignments(), knownIndex: knownIndex))
            case .weigh:
                let other: UInt64 = try reader.integer()
                result.append(.weigh(other, slices: try reader.integer()))
            case .comeBack:
                let nodeGeneration = try reader.nodeGeneration()
                let emptied = try reader.runs()
                result.append(.comeBack(nodeGeneration, emptied: emptied, lost: try reader.losses()))
            case .resume:
                let nodeGeneration = try reader.nodeGeneration()
                result.append(.resume(nodeGeneration, after: try reader.generation()))
            case .configure: result.append(.configure(try ClusterProfile(&reader)))
            case .quarantine: result.append(.quarantine(try Quarantine(&reader)))
            case .abandon: result.append(.abandon(try reader.nodeGeneration()))
            case .outage: result.append(.outage(try Outage(&reader)))
            case .applications: result.append(.applications(try ApplicationList(&reader)))
            }
        }
        return result
    }
}
