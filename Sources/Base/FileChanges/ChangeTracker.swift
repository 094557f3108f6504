package import ClusterCore

// Decides when a running process adopts a file that has changed.
//
// Editors and copy commands write a file in several steps, and a certificate and its key arrive one after the other. So
// a file is read only after it has stayed the same for a while, and what was read counts only if the file did not change
// meanwhile. The shell polls the file's metadata, which also notices a swapped link and works on every file system.

/// The adoption of one file, or of files that are only valid together.
///
/// `Stamp` is the files' metadata, which differs after every write.
package struct ChangeTracker<Stamp: Equatable & Sendable>: Sendable {
    /// What the shell found when it read the files.
    package enum Reading: Hashable, Sendable {
        /// The content parses, and has this digest.
        case valid(digest: UInt64)
        /// A file without content is far more often a failed copy than an intention, even if it parses.
        case empty(path: String)
        case invalid(reason: String)
    }

    /// How long the files must stay the same before they are read, in milliseconds.
    package static var quietMilliseconds: UInt64 { 2000 }
    /// How often unusable files are read again, in milliseconds. The cause may be outside them, such as a failing disk.
    package static var retryMilliseconds: UInt64 { 10_000 }

    /// The metadata at the last poll.
    private var stamp: Stamp
    /// The digest of the content in use; nil if that is unknown.
    private var digest: UInt64?
    /// When the files are to be read; `distantFuture` if their content has been dealt with.
    package private(set) var nextDeadline = Instant.distantFuture
    /// Why the files are not in use; nil if the last reading was valid.
    package private(set) var problem: String?

    /// Starts with files whose content is in use.
    package init(stamp: Stamp, digest: UInt64?) { (self.stamp, self.digest) = (stamp, digest) }

    /// Takes the present metadata. If it returns true, read the files and call `finish`.
    package mutating func poll(_ present: Stamp, now: Instant) -> Bool {
        if present != stamp { (stamp, nextDeadline) = (present, now.advanced(byMilliseconds: Self.quietMilliseconds)) }
        return nextDeadline <= now
    }

    /// Returns whether to adopt what was read. Content that is in use already is not adopted again.
    ///
    /// - Parameter after: the metadata after the reading.
    package mutating func finish(_ reading: Reading, after: Stamp, now: Instant) -> Bool {
        guard poll(after, now: now) else { return false }
        switch reading {
        case .valid(let new):
            (problem, nextDeadline) = (nil, .distantFuture)
            defer { digest = new }
            return new != digest
        case .empty(let path): problem = "\(path) is empty"
        case .invalid(let reason): problem = reason
        }
        nextDeadline = now.advanced(byMilliseconds: Self.retryMilliseconds)
        return false
    }

    /// Treats the files as just changed. They may have changed between their first use and the start of this tracker.
    package mutating func forgetContent(now: Instant) {
        (digest, nextDeadline) = (nil, now.advanced(byMilliseconds: Self.quietMilliseconds))
    }
}
