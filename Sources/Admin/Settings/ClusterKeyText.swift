package import Encryption
private import FoundationEssentials

/// A cluster key as people and files write it: its 32 bytes in base64.
package enum ClusterKeyText {
    /// The longest file that is read for a key, in bytes.
    package static let fileBytesMax = 16 << 10

    package static func text(of key: ClusterKey) -> String { Data(key.material).base64EncodedString() }

    /// Parses a key; nil if the text is not one.
    package static func key(_ text: String) -> ClusterKey? {
        let words = Array(TextFile.words(of: text).joined())
        guard words.count == 1 else { return nil }
        return Data(base64Encoded: String(words[0])).flatMap { ClusterKey(material: Array($0)) }
    }

    /// The key in a file's text; the message names the file.
    package static func read(_ name: String, _ text: String) throws(SettingsError) -> ClusterKey {
        guard let key = key(text) else {
            throw SettingsError(
                "\(name) does not contain a cluster key (32 bytes in base64): create one with 'henge keyring generate'"
            )
        }
        return key
    }
}
