import Accounts
import ArgumentParser
import Encryption
import HengeCommands
import Settings

/// Replaces all that a leaked `node.bundle` reveals: the cluster key, the gateway keys, and the certificate with its CA.
///
/// It takes two steps, so that nothing is interrupted. After the first, nodes accept the old and the new gateway keys, and
/// clients trust both CAs. The second withdraws the old ones. An interrupted step can be repeated.
enum Revocation: String, CaseIterable, ExpressibleByArgument {
    case begin
    case finish

    private typealias File = SetupBundle.File

    /// The certificate and key of the next CA, between the steps.
    private static let nextAuthorityName = "next-ca.pem"

    func carryOut(in cluster: inout ClusterDirectory) throws {
        switch (self, cluster.inventory.leakedKeys) {
        case (.begin, nil): try Self.begin(&cluster)
        case (.finish, let leaked?): try Self.finish(&cluster, leaked: leaked)
        case (.begin, _?):
            throw CommandError(.refused, "a revocation has begun already: complete it with --revoke finish first")
        case (.finish, nil): throw CommandError(.refused, "no revocation has begun: start with --revoke begin")
        }
    }

    /// What the operator does before the bundles are installed, and afterwards.
    func instructions(hasOwnAuthority: Bool) -> (before: [String], after: [String]) {
        let foreign = ["node.pem is from another CA: have that CA revoke it, and replace it yourself."]
        switch self {
        case .begin:
            return (
                [
                    "Check that 'henge status' lists no stranger and no member that is down. Then, on one node:",
                    "  tar -xOf node.bundle cluster.key | sudo henge keyring rotate /dev/stdin", "",
                ],
                ["", "Give ca.pem to all TLS clients, and then run 'henge init --revoke finish'."]
                    + (hasOwnAuthority ? [] : foreign)
            )
        case .finish:
            return (
                [], [""] + (hasOwnAuthority ? ["Give ca.pem to all TLS clients again: it lacks the old CA."] : foreign)
            )
        }
    }

    private static func begin(_ cluster: inout ClusterDirectory) throws {
        cluster.noteLeak(of: try gatewayKeys(of: cluster).map(\.material.sha256))
        cluster.write(ClusterKeyText.text(of: ClusterDirectory.newKey()) + "\n", to: File.clusterKey.rawValue)
        for application in cluster.inventory.applications {
            // The operator may have changed what the application's key allows.
            let name = ClusterDirectory.name(.gatewayKey, of: application)
            let old = try ClusterKeyText.read("\(cluster.path)/\(name)", cluster.read(name))
            let keys = try gatewayKeys(of: cluster)
            guard
                let present = keys.first(where: { $0.material == old.material })
                    ?? keys.first(where: { $0.name == application })
            else { continue }
            let key = ClusterDirectory.newKey()
            let next = try GatewayKey(
                name: present.name,
                tenants: present.tenantsText,
                rights: "\(present.rights)",
                material: key.material
            )
            try cluster.replaceLines(of: .gateways, with: [next.line]) { _ in false }
            cluster.write(ClusterKeyText.text(of: key) + "\n", to: name)
        }
        guard try cluster.hasOwnCertificate() else { return cluster.remove(file: nextAuthorityName) }
        let key = try PrivateKey()
        let name = cluster.authorityName + " " + [UInt8].random(4).hexadecimal
        let authority = try ClusterDirectory.authority(named: name, key: key)
        cluster.write(try authority.pem() + key.pem(), to: nextAuthorityName)
        try cluster.trust(authority) { _ in false }
    }

    private static func finish(_ cluster: inout ClusterDirectory, leaked: [String]) throws {
        let keys = try gatewayKeys(of: cluster)
        let old = keys.filter { leaked.contains($0.material.sha256) }
        let irreplaceable = old.map(\.name).filter { name in !keys.contains { $0.name == name && !old.contains($0) } }
        guard irreplaceable.isEmpty else {
            throw CommandError(
                .refused,
                """
                the gateway keys of \(irreplaceable.joined(separator: ", ")) in \(cluster.path)/gateways have leaked too, and \
                have no successor: add keys of the same names with 'henge gateway-key add', install node.bundle and \
                give them to their gateways, or remove those lines
                """
            )
        }
        try cluster.replaceLines(of: .gateways, with: []) { fields in
            fields.last.flatMap { ClusterKeyText.key(String($0)) }.map { leaked.contains($0.material.sha256) } ?? false
        }
        cluster.noteLeak(of: nil)
        let path = "\(cluster.path)/\(nextAuthorityName)"
        guard Files.exists(path) else { return }
        let text = try cluster.read(nextAuthorityName)
        cluster.write(try PrivateKey(pem: text, name: path).pem(), to: ClusterDirectory.authorityKeyName)
        try cluster.trust(Certificate(pem: text, name: path)) { [own = cluster.authorityName] in $0.hasPrefix(own) }
        try cluster.issueCertificate()
        cluster.remove(file: nextAuthorityName)
    }

    private static func gatewayKeys(of cluster: ClusterDirectory) throws -> [GatewayKey] {
        let text = try cluster.read(File.gateways.rawValue)
        try File.gateways.check(text, name: "\(cluster.path)/\(File.gateways.rawValue)")
        return try GatewayKeys(text).keys
    }
}
