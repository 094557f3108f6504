package import ArgumentParser
package import HengeCommands

// `henge init` and `henge setup`: a secured cluster without files that are made by hand.
//
// `init` keeps a cluster's settings and secrets as ordinary files in one private directory (`ClusterDirectory`), and packs
// what each kind of host needs into a tar archive (`SetupBundle`). `setup` checks a bundle, compares it with what it has
// installed before (`Installation`), and then starts or reloads the process (`Supervisor`). Both decide everything before
// their first write and replace each file atomically, so an interrupted run can be repeated.

/// The commands of this target.
package enum Provisioning {
    package static var commands: [any ParsableCommand.Type] { [InitCommand.self, SetupCommand.self] }
    package static var applicationFiles: any ApplicationFiles { ApplicationBundles() }
}
