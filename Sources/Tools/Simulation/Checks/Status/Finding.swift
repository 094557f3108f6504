/// A broken promise, as one of the checks of `ClusterWatch` reports it.
struct Finding: Equatable {
    var text: String
    /// The known fault that explains it. Any other finding fails the run.
    var knownFault: Excuse?
}
