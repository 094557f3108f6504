import HashRing

/// A ring that takes too long to build on the control thread.
package struct RingOrder: Hashable, Sendable {
    package struct Result: Sendable {
        let ring: Ring
    }

    let members: [RingMember]
    let replicas: Int

    /// Takes time in proportion to the members. Any thread may call it.
    package func build() -> Result { Result(ring: Ring(members: members, replicas: replicas)) }
}
