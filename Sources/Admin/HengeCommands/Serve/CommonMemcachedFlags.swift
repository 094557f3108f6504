import ArgumentParser

/// memcached's most common options, declared for the help, the manual and shell completion.
///
/// `MemcachedOptions` takes them from the command line before it is parsed, so only `memcachedConfig` gets a value.
struct CommonMemcachedFlags: ParsableArguments {
    @Option(name: .customShort("p"), help: help("the client port", "PORT")) var port: String?
    @Option(name: .customShort("l"), help: help("the addresses to listen on for clients", "ADDR,…"))
    var addresses: String?
    @Option(name: .customShort("m"), help: help("the memory limit in MiB", "MIB")) var memory: String?
    @Option(name: .customShort("c"), help: help("the maximum number of client connections", "N"))
    var connections: String?
    @Option(name: .customShort("t"), help: help("the number of worker threads", "N")) var threads: String?
    @Option(name: .customShort("I"), help: help("the maximum item size", "SIZE")) var itemSize: String?
    @Flag(name: .customShort("v"), help: help("verbose logging (-v debug, -vv trace)", nil)) var verbosity: Int
    @Option(
        help: ArgumentHelp("a file with memcached's options, such as /etc/memcached.conf", valueName: "FILE"),
        completion: .file()
    ) var memcachedConfig: String?

    private static func help(_ text: String, _ value: String?) -> ArgumentHelp {
        ArgumentHelp("as in memcached: \(text)", valueName: value)
    }
}
