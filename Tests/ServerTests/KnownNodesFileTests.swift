import CacheNode
import ClusterCore
import Reactor
import Testing

@testable import Persistence

@Test func `saved nodes return for the same cluster name, and a damaged file counts as none`() throws {
    let scratch = try Scratch()
    let file = KnownNodesFile(in: scratch.data, clusterName: "a", logger: silent)
    #expect(file.load() == KnownNodes())
    var known = KnownNodes(addresses: [Endpoint(.v6(1, 2), port: 3)], seeds: ["pool:1"], ids: [sampleGeneration.node])
    (known.clusterID, known.isSaved) = (.max, true)
    #expect(file.save(known) == nil && file.load() == known)
    #expect(KnownNodesFile(in: scratch.data, clusterName: "b", logger: silent).load() == KnownNodes())
    try WholeFile.replace(scratch.data + "/" + KnownNodesFile.name, with: Array("{".utf8), mode: 0o600)
    #expect(file.load() == KnownNodes())
}
