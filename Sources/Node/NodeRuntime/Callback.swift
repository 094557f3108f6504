import Reactor

/// A descriptor whose readiness is a call.
final class Callback: EventHandler {
    private let body: () -> Void

    init(_ body: @escaping () -> Void) {
        self.body = body
    }

    override func ready(_ events: Ready) { body() }
}
