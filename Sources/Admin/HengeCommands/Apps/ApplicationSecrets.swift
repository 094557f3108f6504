import Accounts
package import AdminServer
import ClusterCore
import Encryption
package import Settings

/// The password and the gateway key of a new application.
package struct ApplicationSecrets: Sendable {
    package let password: String
    /// As a gateway's key file has it.
    package let gatewayKey: String
    /// Its lines in the nodes' users file and gateways file.
    package let userLine: String
    package let gatewayLine: String

    package init(for name: String) throws {
        var random = SystemRandomNumberGenerator()
        let (key, salt) = (
            ClusterKey(using: &random), (0..<PasswordHash.saltBytes).map { _ in UInt8.random(in: 0...255) }
        )
        password = hexadecimal(random.next()) + hexadecimal(random.next())
        guard let hash = PasswordHash(of: Array(password.utf8), salt: salt) else {
            throw CommandError(.failed, "not enough memory to hash the password")
        }
        gatewayKey = ClusterKeyText.text(of: key)
        userLine = Credential(user: User(name: name, tenant: name, rights: .all), password: hash).description
        gatewayLine = try GatewayKey(name: name, tenants: name, rights: "read,write,flush", material: key.material).line
    }
}

/// Writes bundles and the directory of `henge init`, whose formats belong to a target that depends on this one.
package protocol ApplicationFiles: Sendable {
    /// - Parameter keepsSettings: whether a gateway that is installed already keeps its settings.
    func writeBundle(
        of outcome: ApplicationOutcome,
        _ secrets: ApplicationSecrets,
        to path: String,
        keepsSettings: Bool
    ) throws

    /// Copies the cluster's list into the directory, and returns the paths of the bundles that have changed.
    ///
    /// - Parameter directory: nil for the default.
    func export(_ applications: ExportedApplications, to directory: String?) throws -> [String]

    /// Whether the cluster's list has replaced a users, tokens or gateways file, so that an edit would have no effect.
    func isReplaced(_ path: String, on host: HostFacts) -> Bool
}
