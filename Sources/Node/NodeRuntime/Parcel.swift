/// Something that is made on one thread and handed to another, once, before that thread starts.
final class Parcel<Content: ~Copyable>: @unchecked Sendable {
    private var content: Content?

    init(_ content: consuming Content) {
        self.content = consume content
    }

    func open() -> Content {
        guard let content = content.take() else { preconditionFailure("a parcel was opened twice") }
        return content
    }
}
