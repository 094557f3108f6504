/// A broken promise, as one of the checks of `ClusterWatch` reports it.
struct Finding: Equatable {
    var text: String
}
