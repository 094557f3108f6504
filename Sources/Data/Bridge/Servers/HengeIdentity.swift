/// Whether the server at `--henge` is Henge. If it were the old server, a move would find its item there and delete it.
///
/// The bridge's own text connections begin with `stats cluster`, which only Henge answers.
final class HengeIdentity {
    enum Verdict {
        case unknown, henge, foreign
    }

    static var request: OwnRequest { .statistics("cluster") }
    static let refusal = "the server at --henge is not a Henge node or gateway; correct that address"

    /// That of the last connection that got an answer.
    private(set) var verdict = Verdict.unknown

    /// The check of one connection.
    struct Check {
        enum Step {
            case continues, passed
            case failed(String)
        }

        private let identity: HengeIdentity
        private var hasClusterName = false

        init(_ identity: HengeIdentity) { self.identity = identity }

        mutating func take(_ reply: Reply) -> Step {
            switch reply {
            case .row(let name, _):
                if name == "cluster_name" { hasClusterName = true }
                return .continues
            case .absent where hasClusterName:
                identity.verdict = .henge
                return .passed
            case .absent, .rejected("ERROR"):
                identity.verdict = .foreign
                return .failed(HengeIdentity.refusal)
            default: return .failed(reply.problem)
            }
        }
    }
}
