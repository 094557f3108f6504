import ClusterCore

/// Checks that Henge has no outdated copy of a key that the old server has been serving.
///
/// Only the first bridge that switches can find Henge empty. It stores the time in a marker item. Another bridge may follow
/// if that time lies within its own phase `old`: since then, it has put nothing into Henge.
struct EmptinessCheck {
    /// Percent-encoding does not change it.
    static let markerName = "henge-bridge.empty-at"
    static let markerKey = Array(markerName.utf8)

    let henge: Upstream
    let context: BridgeContext
    /// Since when this bridge has put nothing into Henge.
    let idleSinceUnixMilliseconds: UInt64
    /// Gets nil if the switch may proceed.
    let completion: (BridgeError?) -> Void

    func run() {
        let start = context.now.unixMilliseconds
        henge.readStatistics("cachedump 1 2") { result in
            switch result {
            case .success(let items):
                if items.keys.allSatisfy({ $0 == Self.markerName }) { writeMarker(start) } else { readMarker() }
            case .failure(let error):
                let text = """
                    cannot list Henge's keys to check that it is empty (\(error)); an application's gateway may not list \
                    keys, so run 'henge flush --tenant APP' at a node unless a bridge already serves from that tenant, and \
                    then pass --allow-items
                    """
                completion(BridgeError(.notEmpty, text))
            }
        }
    }

    private func writeMarker(_ unixMilliseconds: UInt64) {
        henge.send(.delete(Self.markerKey)) { _ in }
        Array(String(unixMilliseconds).utf8).withUnsafeBytes { value in
            henge.send(.add(Self.markerKey, Reply.Item(value: value), exptime: 0)) { reply in
                switch reply {
                case .done, .exists: completion(nil)
                default: completion(BridgeError(.unavailable, "cannot write to Henge (\(reply.problem)); try again"))
                }
            }
        }
    }

    private func readMarker() {
        henge.send(.fetch(Self.markerKey)) { reply in
            if case .item(let marker) = reply, let time = marker.value.decimal, time >= idleSinceUnixMilliseconds {
                return completion(nil)
            }
            let text = """
                Henge is not empty, and its items could be stale copies of this server's; run 'henge flush' while no \
                bridge serves from it, or pass --allow-items if none of them has a key of this server
                """
            completion(BridgeError(.notEmpty, text))
        }
    }
}
