import AdminServer
import ArgumentParser
import Settings

/// The key that a command is about.
struct KeyOptions: ParsableArguments {
    @Argument(help: "the key") var key: String
    @Option(name: .long, help: ArgumentHelp("the tenant that owns the key", valueName: "TENANT")) var tenant: String?

    var named: NamedKey { NamedKey(bytes: Arguments.bytes(of: key), tenant: tenant) }

    func validate() throws {
        let count = named.bytes.count
        guard (1...NamedKey.bytesMax).contains(count) else {
            throw ValidationError("a key must be 1 to \(NamedKey.bytesMax) bytes long; this one is \(count)")
        }
    }
}

/// Shows a key's metadata at each of its owners.
struct KeyView: KeyCommand {
    static let configuration = CommandConfiguration(
        commandName: "key",
        abstract: "Show a key's item on its primary and replicas, or why it is missing.",
        discussion: """
            The command does not show the value and does not count as a read. An in-sync replica has every \
            acknowledged write, unless it has evicted the item. For a missing key, the command names the last removal \
            that these nodes remember, and its time: expired, evicted, deleted, flushed, too_large, or dropped by \
            cache-aside. 'lost' says only that the key's slice restarted empty, and all else is 'unknown'. A gateway \
            answers for the tenants that its key may read.
            """
    )

    @OptionGroup var key: KeyOptions
    @OptionGroup var client: ClientOptions
    @Option(name: [.customShort("o"), .customLong("output")], help: "table or json") var output = OutputForm.table

    func run(in context: CommandContext) async throws -> ExitStatus {
        let report = try await client.admin(in: context).get(api.key, query: key.named.query)
        try context.show(report, as: output) { KeyText.lines(report, now: context.unixMilliseconds(), columns: $0) }
        return .done
    }
}

/// Reads an item.
struct GetItem: KeyCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print the value of a key.",
        discussion: """
            Writes the exact bytes of the value to a pipe or a file. On a terminal, control characters are shown as \
            '?'. Exits with 1 on a miss.
            """
    )

    @OptionGroup var key: KeyOptions
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let value = try await client.admin(in: context).send(api.value.route, query: key.named.query)
        guard context.isOutputTerminal else {
            try context.outputBytes(value)
            return .done
        }
        var lines = value.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        context.show(lines.map { Line(String(decoding: $0, as: UTF8.self)) })
        return .done
    }
}

/// Writes an item.
struct SetItem: KeyCommand {
    static let configuration = CommandConfiguration(commandName: "set", abstract: "Store a value under a key.")

    @OptionGroup var key: KeyOptions
    @Argument(help: "the value; read from standard input if omitted") var value: String?
    @Option(name: .long, help: ArgumentHelp("expire after this long (30s, 5m, 1h); 0 means never", valueName: "TIME"))
    var ttl = "0"
    @Option(name: .long, help: ArgumentHelp("the client flags to store with the item", valueName: "N")) var flags:
        UInt32 = 0
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard let seconds = Units.seconds(ttl).flatMap({ UInt32(exactly: $0) }) else {
            throw CommandError(.usage, "--ttl: '\(ttl)' is not a duration such as 30s, 5m or 1h")
        }
        if value == nil, context.isInputTerminal { context.remark("type the value, then press Ctrl-D") }
        let bytes = try value.map(Arguments.bytes) ?? context.readInput(HTTPClient.bodyBytesMax)
        let query = "\(key.named.query)&flags=\(flags)&seconds=\(seconds)"
        try await client.admin(in: context).post(api.valueSet, bytes, query: query)
        return .done
    }
}

/// Deletes an item.
struct DeleteItem: KeyCommand {
    static let configuration = CommandConfiguration(
        commandName: "del",
        abstract: "Delete a key.",
        discussion: "Exits with 1 if the key was not found.",
        aliases: ["delete"]
    )

    @OptionGroup var key: KeyOptions
    @OptionGroup var client: ClientOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await client.admin(in: context).post(api.valueDelete, NoFields(), query: key.named.query)
        return .done
    }
}
