package import ClusterCore

/// What a member knows about sick nodes. It is sent only while it is not empty.
package struct SicknessReport: Hashable, Sendable {
    /// What a voter's probes show about a node.
    package struct Finding: Hashable, Sendable {
        package var node: NodeID
        /// Nil: it is quarantined, and the probes pass.
        package var evidence: SickEvidence?

        package init(node: NodeID, evidence: SickEvidence?) {
            self.node = node
            self.evidence = evidence
        }
    }

    /// The member that has most often been late with the sender's requests and writes.
    package var suspect: NodeID?
    /// About the sender's own disk tier.
    package var disk = DiskEvidence()
    /// At most 255.
    package var findings: [Finding] = []

    package init() {}

    init(_ fields: inout ByteReader, list: inout ByteReader) throws(MalformedBytes) {
        if try Self.flag(&fields) { suspect = try fields.nodeID() }
        disk = try DiskEvidence(&fields)
        for _ in 0..<(try list.integer(UInt8.self)) {
            var finding = Finding(node: try list.nodeID(), evidence: nil)
            if try Self.flag(&list) { finding.evidence = try SickEvidence(&list) }
            findings.append(finding)
        }
    }

    private static func flag(_ reader: inout ByteReader) throws(MalformedBytes) -> Bool {
        let byte = try reader.integer(UInt8.self)
        guard byte < 2 else { throw MalformedBytes() }
        return byte == 1
    }

    func appendFields(to buffer: inout ByteBuffer) {
        buffer.append(suspect == nil ? 0 as UInt8 : 1)
        if let suspect { buffer.append(suspect) }
        disk.append(to: &buffer)
    }

    func appendList(to buffer: inout ByteBuffer) {
        buffer.append(UInt8(findings.count))
        for finding in findings {
            buffer.append(finding.node)
            buffer.append(finding.evidence == nil ? 0 as UInt8 : 1)
            finding.evidence?.append(to: &buffer)
        }
    }
}
