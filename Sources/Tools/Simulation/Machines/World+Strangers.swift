import CacheNode
import ClusterControl
import ClusterCore

// A second cluster with the same name and unrelated seeds, which may reuse the members' addresses.

extension World {
    /// Starts so many blank machines, seeded only with each other.
    func addCluster(of count: Int) {
        let indices = (0..<count).map { _ in addNode() }
        for index in indices { (nodes[index].role, nodes[index].isStranger) = (.outsider(seeds: indices), true) }
        for index in indices { start(index) }
    }

    /// Kills both processes, and gives each machine the other's address. Their host names follow.
    func swapAddresses(_ left: Int, _ right: Int) {
        for node in [nodes[left], nodes[right]] {
            if node.isMember {
                crash(node.index)
            } else if let process = node.process {
                end(process, isOrderly: true)
            }
        }
        (nodes[left].endpoint, nodes[right].endpoint) = (nodes[right].endpoint, nodes[left].endpoint)
        log("\(nodes[left].name) and \(nodes[right].name) swap their addresses")
    }

    /// A node that takes one of the other cluster for a member. Only members exchange log entries and items.
    func mergedClusters() -> String? {
        guard nodes.contains(where: \.isStranger) else { return nil }
        for node in nodes {
            let known = Set(node.process?.control.topology.peers.map(\.nodeGeneration.node) ?? [])
            if let other = nodes.first(where: { $0.isStranger != node.isStranger && known.contains($0.id) }) {
                return "MERGED: \(node.name) has \(other.name) of another cluster as a member"
            }
        }
        return nil
    }

    /// No schedule stops all members while a gateway's seeds name a second cluster, so one with clients never follows that.
    func checkCluster(of topology: Topology, at process: Process) {
        let other = nodes.first { node in
            // A clone has the id of a member.
            !node.isMember && !node.isRetired
                && topology.peers.contains {
                    node.isStranger ? $0.nodeGeneration.node == node.id : $0.cluster == node.endpoint
                }
        }
        if let other, process.isOpen { fail("WRONG CLUSTER: \(process.node.name) sends requests to \(other.name)") }
    }
}
