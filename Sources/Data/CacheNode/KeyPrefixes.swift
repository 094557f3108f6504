import ClusterCore

/// Finds the configured cache-aside prefix of a key.
struct KeyPrefixes: Equatable {
    /// An application's own prefixes, which come before the others.
    private struct Tenant: Equatable {
        let number: UInt32
        let prefixes: KeyPrefixes
        /// Where they begin in `names`; nil if they are exceptions.
        let firstName: Int?
    }

    /// Longest first, with the one for all keys at the end. Those of applications follow, as in `page: (shop)`.
    private(set) var names: [String]
    /// Sorted by number.
    private var tenants: [Tenant] = []
    /// For each exception and then each name: its length, then its bytes.
    private let bytes: [UInt8]
    private let exceptionCount: Int
    let sessions: SessionPrefixes
    /// For each name, whether it is the start of sessions only. No other name covers a session.
    private let namesSessions: [Bool]

    init(protectedBy topology: Topology) {
        self.init(topology.cacheAside.prefixes, except: topology.cacheAside.exceptions, sessions: topology.sessions)
        for tenant in topology.cacheAside.tenants {
            let own = KeyPrefixes(tenant.prefixes, except: topology.cacheAside.exceptions, sessions: sessions)
            add(own, of: tenant.name, firstName: names.count)
            names += own.names.map { "\($0) (\(tenant.name))" }
        }
    }

    /// Protected keys are not observed.
    init(observedBy settings: CacheAsideSettings, sessions: SessionPrefixes) {
        self.init(settings.observed, except: settings.prefixes + settings.exceptions, sessions: sessions)
        for tenant in settings.tenants {
            add(KeyPrefixes(tenant.prefixes, sessions: sessions), of: tenant.name, firstName: nil)
        }
    }

    private mutating func add(_ prefixes: KeyPrefixes, of name: String, firstName: Int?) {
        let tenant = Tenant(number: StoredKey.number(ofTenant: name), prefixes: prefixes, firstName: firstName)
        let place = tenants.partitionPoint { $0.number < tenant.number }
        tenants.insert(tenant, at: place)
    }

    init(_ prefixes: [String], except exceptions: [String] = [], sessions: SessionPrefixes = .empty) {
        func pattern(_ name: String) -> [UInt8] { name == CacheAsideSettings.allKeys ? [] : Array(name.utf8) }
        let names = prefixes.filter { $0.utf8.count <= StoredKey.bytesMax }.sorted {
            pattern($0).count > pattern($1).count
        }
        self.names = names
        exceptionCount = exceptions.count
        bytes = (exceptions + names).map(pattern).flatMap { [UInt8($0.count)] + $0 }
        self.sessions = sessions
        namesSessions = names.map { sessions.matches($0) }
    }

    /// The index in `names` of the longest prefix that matches; nil if none does, if an exception does, or if the key is
    /// a session that the prefix does not name.
    ///
    /// - Parameter stored: the key in its stored form (`StoredKey`).
    func index(of stored: UnsafeRawBufferPointer) -> Int? {
        if !tenants.isEmpty {
            let number = StoredKey.tenant(of: stored)
            let place = tenants.partitionPoint { $0.number < number }
            if place < tenants.count, tenants[place].number == number,
                let own = tenants[place].prefixes.index(of: stored)
            {
                return tenants[place].firstName.map { $0 + own }
            }
        }
        guard let index = longestMatch(StoredKey.shown(stored)) else { return nil }
        return !namesSessions[index] && sessions.matches(stored) ? nil : index
    }

    private func longestMatch(_ key: UnsafeRawBufferPointer) -> Int? {
        bytes.withUnsafeBufferPointer { bytes in
            var (index, start) = (-exceptionCount, 0)
            while start < bytes.count {
                let length = Int(bytes[start])
                start &+= 1
                var equal = 0
                while equal < min(length, key.count), key[equal] == bytes[start &+ equal] { equal &+= 1 }
                if equal == length { return index < 0 ? nil : index }
                (index, start) = (index &+ 1, start &+ length)
            }
            return nil
        }
    }
}
