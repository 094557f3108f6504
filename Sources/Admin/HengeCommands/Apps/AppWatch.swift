import AdminServer
import ArgumentParser
import ClusterCore

/// Follows an application's requests.
struct AppWatch: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print an application's requests at all nodes and gateways, with their hosts.",
        discussion: """
            Each line has the time in UTC, the host, the command, the result, the value's size, the TTL, the duration, \
            whether a read was local, and the key. Unprintable bytes and spaces in keys are shown as \\xNN. Values are \
            never shown, and session ids are masked. The name '-' stands for the items without a tenant. No request \
            waits for the watcher: those that come too fast are skipped and counted. At a node, the command needs the \
            admin role, and requests through gateways appear from about two seconds after the start. At a gateway's \
            admin socket or inspection socket, it shows only that gateway's requests. It runs until it is interrupted.
            """
    )

    @OptionGroup var application: TenantArgument
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let asked = try client.admin(in: context)
        let subscription = TenantRequests.Subscription(tenant: application.name, id: .random(in: .min ... .max))
        var missing: [String] = []
        func poll() async throws {
            let news = try await asked.post(api.tenantWatch, subscription)
            switch output {
            case .json: context.output(try news.requests.map { try JSONText.render($0) }.joined())
            case .table: context.show(news.requests.map(Self.line))
            }
            if news.skipped > 0 { context.remark("skipped \(Readable.count(news.skipped)) requests") }
            if exchange(&missing, with: news.missingMembers) != missing, !missing.isEmpty {
                context.remark("incomplete: no response from \(missing.joined(separator: ", ")), or too many watchers")
            }
        }
        try await poll()
        return try await context.repeating(until: asked.deadline, poll)
    }

    private static func line(_ request: TenantRequests.Request) -> Line {
        let ttl: String = request.ttlSeconds.map { $0 == 0 ? "never" : "\($0)s" } ?? "-"
        let duration: String = request.microseconds.map { "\($0)us" } ?? "-"
        let place: String = request.local.map { $0 ? "local" : "remote" } ?? "-"
        let cells: [(String, Int)] = [
            (request.host, 15), (request.command, 7), (request.result, 11), ("\(request.bytes)", 7), (ttl, 7),
            (duration, 8), (place, 6),
        ]
        let middle = cells.map { PlainText.padded(PlainText.safe($0), to: $1) }
        let key = text(ofKey: request.key)
        return Line(([CompactText.timestamp(request.unixMilliseconds)] + middle + [key]).joined(separator: " "))
    }

    private static func text(ofKey encoded: String) -> String {
        let key = KeyBytes(Query.bytes(percentEncoded: encoded[...]) ?? Array(encoded.utf8)).description
        let text = PlainText.replacingControls(in: key) { scalar in
            String(scalar).utf8.map { ($0 < 16 ? "\\x0" : "\\x") + String($0, radix: 16) }.joined()
        }
        return text.replacing(" ", with: "\\x20")
    }
}
