/// What runs a node or a gateway: systemd, or this command itself.
protocol Supervisor {
    /// For messages: a unit, or a command line.
    var name: String { get }
    /// Whether the process runs or is starting.
    func isRunning() throws -> Bool
    /// Starts the process unless it runs. Returns a line for the operator if it did.
    func start() throws -> String?
    /// Asks the process to stop. It may still run afterwards.
    func stop() throws
    /// The last line of its log, and where to read the others.
    func lastWords() -> String
}
