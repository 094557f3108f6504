/// The kinds of request that a watcher is sent. The restart manifest stores the raw value.
package struct WatchTopics: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static var fetchers: WatchTopics { WatchTopics(rawValue: 1) }
    package static var mutations: WatchTopics { WatchTopics(rawValue: 2) }
    package static var deletions: WatchTopics { WatchTopics(rawValue: 4) }
}

/// What a `watch` command asks for.
package enum WatchQuery: Hashable {
    case topics(WatchTopics)
    case refused(ErrorReply)

    /// memcached's other topics have no lines. They are accepted beside one that has, since people list several by habit.
    private static var names: [(name: StaticString, topics: WatchTopics)] {
        [
            ("fetchers", .fetchers), ("mutations", .mutations), ("deletions", .deletions), ("evictions", []),
            ("connevents", []), ("rawcmds", []), ("sysevents", []), ("proxyreqs", []), ("proxyevents", []),
            ("proxyuser", []),
        ]
    }

    /// Reads the arguments of a `watch` request. None means `fetchers`.
    package init(arguments: UnsafeRawBufferPointer) {
        var line = LineCursor(arguments, from: 0, to: arguments.count)
        var topics: WatchTopics = arguments.isEmpty ? .fetchers : []
        while let word = line.next() {
            guard let known = Self.names.first(where: { line.equals(word, $0.name) }) else {
                self = .refused(.unknownCommand)
                return
            }
            topics.formUnion(known.topics)
        }
        self = topics.isEmpty ? .refused(.watchTopicsUnsupported) : .topics(topics)
    }
}
