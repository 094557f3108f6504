import AdminServer
import FoundationEssentials
import NodeRuntime
import PeerProtocol

/// A node's part in `henge key` at a gateway; see `GatewayInspection`.
package enum KeyQuestions {
    /// Answers the gateways' questions one at a time, until it is cancelled.
    package static func answer(by administration: Administration) async {
        for await question in administration.node.shared.gateways.keyQuestions {
            let key = NamedKey(bytes: question.key, tenant: question.tenant == "-" ? nil : question.tenant)
            guard key.bytes.count <= NamedKey.bytesMax, var report = try? await administration.inspect(key, .cluster)
            else {
                question.reply(PeerAnswer(status: 403, "the node knows no such tenant, or is stopping"))
                continue
            }
            report.otherTenants = []
            let body = (try? JSONEncoder().encode(report)) ?? Data()
            question.reply(PeerAnswer(status: 200, body: Array(body)))
        }
    }
}
