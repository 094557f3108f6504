/// A confirmation prompt before an irreversible operation.
enum Confirmation {
    /// Asks on a terminal; throws unless the user confirms.
    ///
    /// - Parameter name: what the user must type instead of yes, if items may be lost.
    static func ask(_ question: String, typing name: String? = nil, in context: CommandContext) throws(CommandError) {
        let prompt = question + (name.map { " Type '\($0)' to continue:" } ?? " [y/N]")
        context.output(Line.sentence(prompt, columns: context.size().columns - 1).rendered().dropLast() + " ")
        let answer = context.readAnswer()
        let isYes = name.map { answer == $0 } ?? ["y", "yes"].contains(answer?.lowercased())
        guard isYes else { throw CommandError(.failed, "aborted; nothing was changed") }
    }
}

extension CommandContext {
    /// Whether the session is interactive.
    var isTerminal: Bool { isInputTerminal && isOutputTerminal }
}
