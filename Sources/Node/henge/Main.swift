import AdminServer
import BridgeRuntime
import ClusterCore
import Glibc
import HengeCommands
import Provisioning
import Release
import Restarts
import Settings
import Startup
import SystemdSupport

/// The program: every command but the node itself is `HengeCommands`'; the node is `Server`.
@main
enum Main {
    static func main() async {
        var arguments = Arguments.ofProcess
        let start: @Sendable (ResolvedSettings) async throws -> Void
        var flags: NodeFlags?
        let isServer = arguments.first == "serve" || arguments.first == "gateway"
        if arguments.first?.hasPrefix(Preflight.flag) == true {
            let request = arguments.removeFirst().dropFirst(Preflight.flag.count)
            start = { try Preflight.answer(request, UserSwitch($0).resolved) }
        } else if isServer {
            let image = ProcessImage()
            let predecessor = Predecessor(image)
            flags = predecessor.flags
            start = { given in
                let user = try UserSwitch(given)
                let (resolved, image) = (user.resolved, image.setting(user.variables))
                try await (resolved.settings.isGateway ? GatewayServer.run : Server.run)(resolved, image, predecessor)
                guard RestartSignal.isFromServiceManager else { return }
                throw CommandError(.restarting, "stopped without a hot restart; systemd starts the next process")
            }
        } else {
            start = { _ in preconditionFailure("only 'serve' and 'gateway' start a process") }
        }
        var context = CommandContext.process(version: Release.version, start: start)
        if isServer {
            // Warnings about the settings are written while the clients of a hot restart wait.
            context.complain = { [write = context.complain] in if LogWriter.awaitStandardError() { write($0) } }
        }
        context.commit = Release.commit
        context.checkStart = { resolved throws(CommandError) in try StartPlan.check(resolved) }
        context.predictStart = { try StartPlan.predict($0) }
        context.checkRestart = { try Preflight.askThisProgram(inPlaceOf: $0, $1) }
        context.startBridge = { try await BridgeServer.run($0) }
        context.applicationFiles = Provisioning.applicationFiles
        if let flags { exit(await HengeProgram.serve(flags, in: context)) }
        let code = await Henge.furtherCommands.withValue(Provisioning.commands) {
            await HengeProgram.run(arguments, in: context)
        }
        exit(code)
    }
}
