/// An option of memcached 1.6.45, or a word of its `-o`, and what Henge does with it.
struct MemcachedOption: Sendable {
    enum Treatment: Sendable {
        /// The value is that of a setting.
        case setting(String)
        /// `MemcachedOptions` reads it, because it depends on other options.
        case special
        case ignored
        /// With the reason and the replacement.
        case refused(String)
    }

    /// `-p`, or a word of `-o`.
    let name: String
    let longName: String?
    let hasValue: Bool
    let treatment: Treatment

    private init(_ name: String, _ longName: String? = nil, value: Bool = false, _ treatment: Treatment) {
        self.name = name
        self.longName = longName
        hasValue = value
        self.treatment = treatment
    }

    /// `--listen`, `--max-item-size` and `--unix-socket` are flags of Henge too, and keep that meaning on the command line.
    static let options: [MemcachedOption] = [
        .init("-p", "--port", value: true, .special),
        .init("-l", "--listen", value: true, .special),
        .init("-s", "--unix-socket", value: true, .special),
        .init("-m", "--memory-limit", value: true, .special),
        .init("-v", "--verbose", .special),
        .init("-Z", "--enable-ssl", .special),
        .init("-o", "--extended", value: true, .special),
        .init("-e", "--memory-file", value: true, .special),
        .init("-U", "--udp-port", value: true, .special),
        .init("-u", "--user", value: true, .special),
        .init("-d", "--daemon", .special),
        .init("-V", "--version", .special),
        .init("-F", "--disable-flush-all", .special),
        .init("-X", "--disable-dumping", .special),
        .init("-b", "--listen-backlog", value: true, .setting("client.backlog")),
        .init("-c", "--conn-limit", value: true, .setting("client.max-connections")),
        .init("-t", "--threads", value: true, .setting("workers")),
        .init("-I", "--max-item-size", value: true, .setting("store.max-item-size")),
        .init("-a", "--unix-mask", value: true, .setting("client.unix-mode")),
        .init("-D", value: true, .setting("admin.prefix-separator")),
        .init("-P", "--pidfile", value: true, .special),
        .init("-f", "--slab-growth-factor", value: true, .ignored),
        .init("-n", "--slab-min-size", value: true, .ignored),
        .init("-R", "--max-reqs-per-event", value: true, .ignored),
        .init("-N", "--napi-ids", value: true, .ignored),
        .init("-N", "--napi_ids", value: true, .ignored),
        .init("-B", "--protocol", value: true, .ignored),
        .init("-r", "--enable-coredumps", .ignored),
        .init("-k", "--lock-memory", .ignored),
        .init("-L", "--enable-largepages", .ignored),
        .init("-C", "--disable-cas", .ignored),
        .init("-W", "--disable-watch", .special),
        .init("-A", "--enable-shutdown", .ignored),
        .init("-i", "--license", .ignored),
        .init("-M", "--disable-evictions", .refused("Henge always evicts items when its memory is full")),
        .init("-S", "--enable-sasl", .refused(useUsersFile)),
        .init("-Y", "--auth-file", value: true, .refused(useUsersFile)),
    ]

    static let useSeeds = "every node routes requests itself; list the nodes in --seeds"
    private static let useUsersFile = "create the users with 'henge user add', and pass --users-file"

    private static let ignoredWords = """
        modern no_modern hashpower no_hashexpand hash_algorithm tail_repair_time slab_automove_ratio \
        slab_automove_window slab_automove_freeratio slab_sizes slab_chunk_max no_chunked_items lru_crawler_sleep \
        lru_crawler_tocrawl hot_lru_pct warm_lru_pct hot_max_factor warm_max_factor temporary_ttl watcher_logbuf_size \
        worker_logbuf_size track_sizes resp_obj_mem_limit read_buf_mem_limit no_drop_privileges relaxed_privileges \
        ssl_wbuf_size ssl_session_cache ssl_kernel_tls maxconns_fast no_maxconns_fast slab_reassign no_slab_reassign \
        slab_automove no_slab_automove lru_crawler no_lru_crawler lru_maintainer no_lru_maintainer inline_ascii_resp \
        no_inline_ascii_resp
        """

    /// What to do with a word of `-o`; nil if memcached does not have it.
    static func treatment(ofWord word: String) -> Treatment? {
        switch word {
        case "idle_timeout": .setting("client.idle-timeout")
        case "ssl_chain_cert": .setting("client.tls-certificate")
        case "ssl_key": .setting("client.tls-key")
        case "ssl_ca_cert", "ssl_verify_mode", "ssl_min_version", "ssl_keyformat": .special
        case "drop_privileges": .refused("the systemd unit restricts the node's system calls instead")
        case "ssl_ciphers": .refused("Henge cannot restrict the ciphers; --tls-minimum 1.3 excludes the older ones")
        case "sock_cookie_id": .refused("Henge cannot mark its sockets; match them by cgroup or port instead")
        case "ext_path": .special
        case "ext_item_size": .setting("disk.min-item")
        case _ where word.hasPrefix("ext_"): .ignored
        case _ where word.hasPrefix("proxy_"): .refused(useSeeds)
        default: ignoredWords.split(separator: " ").contains(word[...]) ? .ignored : nil
        }
    }
}
