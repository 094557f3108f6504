import AdminServer
import ClusterControl
import Encryption
import NodeRuntime
import Settings

/// The routes that show, export and change the cluster keys.
struct KeyRingDesk {
    let node: Node

    func keyRing() async throws(AdministrationError) -> KeyRingReport {
        guard let ring = await node.snapshot()?.keyRing else {
            throw .refused(check: "key", detail: AdminRefusal.noClusterKey.description)
        }
        return KeyRingReport(
            node: node.shared.configuration.name,
            keys: ring.keys.map(\.description),
            members: ring.members.map {
                KeyRingReport.Member(name: $0.name, living: $0.isLiving, keys: $0.keys?.map(\.description))
            }
        )
    }

    func exportKey() async throws(AdministrationError) -> ExportedKey {
        guard let key = node.shared.activeKey else {
            throw .refused(check: "key", detail: AdminRefusal.noClusterKey.description)
        }
        return ExportedKey(id: key.id.description, key: ClusterKeyText.text(of: key))
    }

    /// Changes the cluster keys on this node, which then sends them to the others.
    func change(_ request: KeyRingRequest) async throws(AdministrationError) -> KeyRingReport {
        func id(_ text: String) throws(AdministrationError) -> ClusterKeyID {
            guard let id = ClusterKeyID(text) else {
                throw .refused(check: "key", detail: "'\(text)' is not a key id: expected 8 hexadecimal digits")
            }
            return id
        }
        let change: KeyRingChange
        switch request {
        case .install(nil):
            var random = SystemRandomNumberGenerator()
            change = .install(ClusterKey(using: &random))
        case .install(let text?):
            guard let key = ClusterKeyText.key(text) else {
                throw .refused(check: "key", detail: "invalid cluster key: expected 32 bytes in base64")
            }
            change = .install(key)
        case .use(let text, let force): change = .use(try id(text), isForced: force)
        case .remove(let text, let force): change = .remove(try id(text), isForced: force)
        }
        switch await node.change(change) {
        case .accepted, .unknownNode: return try await keyRing()
        case .refused(let refusal): throw .refused(check: "key", detail: refusal.description)
        }
    }
}
