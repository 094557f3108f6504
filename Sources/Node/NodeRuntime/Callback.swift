import Reactor

/// An event handler that calls a closure when its descriptor is ready.
final class Callback: EventHandler {
    private let body: () -> Void

    init(_ body: @escaping () -> Void) {
        self.body = body
    }

    override func ready(_ events: Ready) { body() }
}
