import ClusterCore

/// The encoding of a shard's `FlushRules`: the distinct filters, and then each rule with the index of its filter.
enum FlushRulesImage {
    typealias Entry = (slice: Int, rule: FlushRule)

    static func append(_ entries: [Entry], to buffer: inout ByteBuffer) {
        var indices: [FlushFilter: UInt32] = [:]
        buffer.appendBlock { buffer in
            for (_, rule) in entries where indices[rule.filter] == nil {
                indices[rule.filter] = UInt32(indices.count)
                rule.filter.append(to: &buffer)
            }
        }
        for (slice, rule) in entries {
            buffer.appendInteger(UInt16(slice))
            buffer.appendInteger(indices[rule.filter, default: 0])
            buffer.appendInteger(rule.version)
        }
    }

    static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> [Entry] {
        var (list, filters, entries) = (ByteReader(try reader.block()), [FlushFilter](), [Entry]())
        while list.remaining > 0 { filters.append(try FlushFilter(&list)) }
        while reader.remaining > 0 {
            let (slice, index) = (Int(try reader.integer(UInt16.self)), Int(try reader.integer(UInt32.self)))
            guard index < filters.count else { throw MalformedBytes() }
            entries.append((slice, FlushRule(filter: filters[index], version: try reader.integer())))
        }
        return entries
    }
}
