/// Keeps a large constant on the heap. Eight inline copies of the configuration would double the size of `Membership`,
/// which the simulators move at every event.
@propertyWrapper
final class Boxed<Value: Sendable>: Sendable {
    let wrappedValue: Value

    init(_ value: Value) {
        wrappedValue = value
    }
}
