import Accounts
import AdminServer
import ArgumentParser

/// Has a node that seeks its cluster form one without a majority of its seeds.
struct Form: ContextCommand {
    static let configuration = CommandConfiguration(
        abstract: "Form a cluster at a node although most of its seeds are gone.",
        discussion: """
            For a node that waits for seeds of which most are gone for good: it forms a cluster with those that answer. \
            Where a cluster still lives that this node does not reach, there are two from then on, and what is written \
            to them in the meantime contradicts. Refused where the node is part of a cluster already, or a member of \
            one answers. Asks first; where nobody can be asked, --yes is needed.
            """
    )

    @OptionGroup var client: ClientOptions
    @OptionGroup var act: ActOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        guard act.yes || act.dryRun || act.asks(in: context) else {
            throw CommandError(.usage, "a second cluster could come of it, and nobody can be asked: say --yes")
        }
        let question = "If a cluster still lives elsewhere, there will be two. Form one at \(asked.place)?"
        let isApproved = try await act.approve(question, role: .admin, at: asked, in: context) {
            try await asked.preview(.form, target: nil)
        }
        guard isApproved else { return .done }
        let report = try await asked.form()
        let members = report.members.map(PlainText.safe).joined(separator: ", ")
        context.output(
            act.output == .json
                ? try JSONText.render(report)
                : "\(PlainText.safe(report.node)) formed a cluster; members are \(members)\n"
        )
        return .done
    }
}
