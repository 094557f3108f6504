/// Every error that a client can be answered, with the words that text clients match literally. Binary clients get a
/// status instead.
public enum ErrorReply: UInt8, Sendable, CaseIterable {
    /// An unknown command or subcommand.
    case unknownCommand
    /// Arguments missing or unreadable, or a key over 250 bytes.
    case badCommandLine
    /// The value's block does not end in a line end.
    case badDataChunk
    /// The item is over `-I`. libmemcached matches this text and the next.
    case objectTooLarge
    /// No room for an item and nothing to evict.
    case outOfMemoryStoring
    /// The result of incr or decr, which may be longer than the number before, finds no room.
    case outOfMemoryIncrementing
    /// The delta of incr or decr is not a number.
    case invalidDelta
    /// The value to increment or decrement is not a number.
    case nonNumericValue
    /// The expiry of touch, gat or flush_all is no number.
    case invalidExptime
    /// Flushes are switched off (`-F`) or the user may not.
    case flushNotAllowed
    /// shutdown without `-A`.
    case shutdownNotEnabled
    /// shutdown with another argument than `graceful`.
    case invalidShutdownMode
    /// cache_memlimit under 8 megabytes.
    case memoryLimitTooSmall
    /// cache_memlimit with a number so large that it must be meant as bytes.
    case memoryLimitInBytes
    /// cache_memlimit with a limit that the store cannot take.
    case memoryLimitOutOfBounds
    /// watch is switched off (`-W`), or the client may not list keys.
    case watchNotAllowed
    /// watch with only such topics as have no lines here.
    case watchTopicsUnsupported
    /// watch where the process has all the watchers that it allows.
    case tooManyWatchers
    /// stats detail with another argument than on, off, dump.
    case statsDetailUsage
    /// stats detail where dumps are switched off (`-X`).
    case statsDetailNotAllowed
    /// stats cachedump where dumps are switched off (`-X`).
    case cacheDumpNotAllowed
    /// stats cachedump with arguments missing.
    case cacheDumpArgumentsMissing
    /// stats cachedump with an invalid slab class.
    case illegalSlabID
    /// lru_crawler metadump where dumps are switched off (`-X`).
    case metadumpNotAllowed
    /// lru_crawler mgdump where dumps are switched off (`-X`).
    case keyDumpNotAllowed
    /// lru_crawler metadump behind requests whose answers are not sent yet.
    case metadumpPipelined
    /// lru_crawler mgdump behind requests whose answers are not sent yet.
    case keyDumpPipelined
    /// A crawl or a dump runs already.
    case crawlerBusy
    /// No such class.
    case badClass
    /// A dump could not start now.
    case crawlerLocked
    /// lru_crawler sleep over a second.
    case crawlerSleepTooLong
    /// More connections than allowed; sent before the connection is closed.
    case tooManyConnections
    /// A meta request with over 20 tokens.
    case tooManyFlags
    /// No meta flag has that letter.
    case invalidFlag
    /// A meta flag came twice.
    case duplicateFlag
    /// The key of a meta request should be base64 and is not.
    case undecodableKey
    /// The argument of a meta flag is no number.
    case badToken
    /// The initial value of ma is no number.
    case invalidInitial
    /// The delta of ma is no number.
    case invalidMetaDelta
    /// All that can be wrong with the key and the flags of ma.
    case invalidOrDuplicateFlag
    /// No such mode of ms.
    case invalidSetMode
    /// No such mode of ma.
    case invalidArithmeticMode
    /// The opaque token of a meta request has over 32 bytes.
    case opaqueTooLong
    /// No node served the key before the request timed out.
    case noPrimary
    /// The node that received the request is gone, so the outcome is unknown.
    case nodeLost
    /// The client closed its side of the connection while the write was overdue.
    case abandoned
    /// Too many writes wait for replicas.
    case busy
    /// Not every slice could be flushed.
    case flushFailed
    /// A key listing found no primary for some slices.
    case listingFailed
    /// Anything but a login from a client that must log in.
    case unauthenticated
    /// A login with a wrong name or password.
    case authenticationFailure
    /// A login with a value over 16,384 bytes.
    case loginTooLong
    /// A first `set` at a tenant's listener whose value may be a password, which cannot be checked now.
    case passwordUnchecked
    /// flush_all with a delay from a client that may flush only a part of the items, because there are tenants.
    case flushDelayNotAllowed
    /// refresh_certs found files that cannot be used.
    case certificatesKept
    /// The nodes do not allow this request with the gateway's key.
    case gatewayDenied
    /// A line beyond its limit; sent before the connection is closed.
    case lineTooLong
    /// The prefix of flush_prefix ends with `*`.
    case prefixWildcard
    /// flush_prefix in a cluster that may still have nodes which lack it.
    case flushNotFinalized

    /// The line, line end included.
    public var line: StaticString {
        switch self {
        case .unknownCommand: "ERROR\r\n"
        case .badCommandLine: "CLIENT_ERROR bad command line format\r\n"
        case .badDataChunk: "CLIENT_ERROR bad data chunk\r\n"
        case .objectTooLarge: "SERVER_ERROR object too large for cache\r\n"
        case .outOfMemoryStoring: "SERVER_ERROR out of memory storing object\r\n"
        case .outOfMemoryIncrementing: "SERVER_ERROR Out of memory incrementing value\r\n"
        case .invalidDelta: "CLIENT_ERROR invalid numeric delta argument\r\n"
        case .nonNumericValue: "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n"
        case .invalidExptime: "CLIENT_ERROR invalid exptime argument\r\n"
        case .flushNotAllowed: "CLIENT_ERROR flush_all not allowed\r\n"
        case .shutdownNotEnabled: "SERVER_ERROR: shutdown not enabled\r\n"
        case .invalidShutdownMode: "CLIENT_ERROR invalid shutdown mode\r\n"
        case .memoryLimitTooSmall: "MEMLIMIT_TOO_SMALL cannot set maxbytes to less than 8m\r\n"
        case .memoryLimitInBytes: "MEMLIMIT_ADJUST_FAILED input value is megabytes not bytes\r\n"
        case .memoryLimitOutOfBounds: "MEMLIMIT_ADJUST_FAILED out of bounds or unable to adjust\r\n"
        case .watchNotAllowed: "CLIENT_ERROR watch commands not allowed\r\n"
        case .watchTopicsUnsupported: "CLIENT_ERROR only fetchers, mutations and deletions can be watched\r\n"
        case .tooManyWatchers: "WATCHER_TOO_MANY log watcher limit reached\r\n"
        case .statsDetailUsage: "CLIENT_ERROR usage: stats detail on|off|dump\r\n"
        case .statsDetailNotAllowed: "CLIENT_ERROR stats detail not allowed\r\n"
        case .cacheDumpNotAllowed: "CLIENT_ERROR stats cachedump not allowed\r\n"
        case .cacheDumpArgumentsMissing: "CLIENT_ERROR bad command line\r\n"
        case .illegalSlabID: "CLIENT_ERROR Illegal slab id\r\n"
        case .metadumpNotAllowed: "ERROR metadump not allowed\r\n"
        case .keyDumpNotAllowed: "ERROR key dump not allowed\r\n"
        case .metadumpPipelined: "ERROR cannot pipeline other commands before metadump\r\n"
        case .keyDumpPipelined: "ERROR cannot pipeline other commands before mgdump\r\n"
        case .crawlerBusy: "BUSY currently processing crawler request\r\n"
        case .badClass: "BADCLASS invalid class id\r\n"
        case .crawlerLocked: "ERROR locked try again later\r\n"
        case .crawlerSleepTooLong: "CLIENT_ERROR sleep must be one second or less\r\n"
        case .tooManyConnections: "ERROR Too many open connections\r\n"
        case .tooManyFlags: "CLIENT_ERROR options flags are too long\r\n"
        case .invalidFlag: "CLIENT_ERROR invalid flag\r\n"
        case .duplicateFlag: "CLIENT_ERROR duplicate flag\r\n"
        case .undecodableKey: "CLIENT_ERROR error decoding key\r\n"
        case .badToken: "CLIENT_ERROR bad token in command line format\r\n"
        case .invalidInitial: "CLIENT_ERROR invalid numeric initial value\r\n"
        case .invalidMetaDelta: "CLIENT_ERROR invalid numeric delta value\r\n"
        case .invalidOrDuplicateFlag: "CLIENT_ERROR invalid or duplicate flag\r\n"
        case .invalidSetMode: "CLIENT_ERROR invalid mode for ms M token\r\n"
        case .invalidArithmeticMode: "CLIENT_ERROR invalid mode for ma M token\r\n"
        case .opaqueTooLong: "CLIENT_ERROR opaque token too long\r\n"
        case .unauthenticated: "CLIENT_ERROR unauthenticated\r\n"
        case .authenticationFailure: "CLIENT_ERROR authentication failure\r\n"
        case .loginTooLong: "CLIENT_ERROR auth token too long\r\n"
        // Worded unlike memcached's, which clients match.
        case .flushDelayNotAllowed: "CLIENT_ERROR flush_all takes no delay where several share the cache\r\n"
        case .prefixWildcard: "CLIENT_ERROR a prefix has no wildcards; leave out the *\r\n"
        case .flushNotFinalized: "SERVER_ERROR flush_prefix needs a finalized upgrade of the cluster\r\n"
        case .passwordUnchecked: "SERVER_ERROR the value may be a password, and cannot be checked now; try again\r\n"
        case .lineTooLong: "CLIENT_ERROR line too long; send fewer or shorter arguments\r\n"
        case .certificatesKept: "SERVER_ERROR the certificate stays as it was; the log says why\r\n"
        case .noPrimary: "SERVER_ERROR no node holds this key now; try again\r\n"
        case .nodeLost: "SERVER_ERROR a node was lost; the command may have taken effect\r\n"
        case .abandoned: "SERVER_ERROR write was overdue when the client closed; the key may have been deleted\r\n"
        case .gatewayDenied: "SERVER_ERROR the gateway's key does not allow this; see 'henge gateway-key list'\r\n"
        case .busy: "SERVER_ERROR busy; try again\r\n"
        case .flushFailed: "SERVER_ERROR some slices could not be flushed; try again\r\n"
        case .listingFailed: "SERVER_ERROR some slices could not be listed; try again\r\n"
        }
    }

    /// The equivalent status in the binary protocol.
    public var binaryStatus: BinaryStatus {
        switch self {
        case .unknownCommand: .unknownCommand
        case .objectTooLarge: .tooLarge
        case .nonNumericValue: .nonNumericValue
        case .flushNotAllowed, .unauthenticated, .authenticationFailure, .loginTooLong, .gatewayDenied:
            .authenticationFailed
        case .outOfMemoryStoring, .outOfMemoryIncrementing, .crawlerBusy, .crawlerLocked, .tooManyConnections,
            .noPrimary, .nodeLost, .abandoned, .busy, .flushFailed, .listingFailed, .certificatesKept, .tooManyWatchers,
            .passwordUnchecked, .flushNotFinalized:
            .outOfMemory
        case .badCommandLine, .badDataChunk, .invalidDelta, .invalidExptime, .shutdownNotEnabled, .invalidShutdownMode,
            .memoryLimitTooSmall, .memoryLimitInBytes, .memoryLimitOutOfBounds, .watchNotAllowed, .statsDetailUsage,
            .statsDetailNotAllowed, .cacheDumpNotAllowed, .cacheDumpArgumentsMissing, .illegalSlabID,
            .metadumpNotAllowed, .keyDumpNotAllowed, .metadumpPipelined, .keyDumpPipelined, .badClass,
            .crawlerSleepTooLong, .tooManyFlags, .invalidFlag, .duplicateFlag, .undecodableKey, .badToken,
            .invalidInitial, .invalidMetaDelta, .invalidOrDuplicateFlag, .invalidSetMode, .invalidArithmeticMode,
            .opaqueTooLong, .flushDelayNotAllowed, .watchTopicsUnsupported, .lineTooLong, .prefixWildcard:
            .invalidArguments
        }
    }
}
