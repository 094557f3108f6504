/// A question before what cannot be taken back.
enum Confirmation {
    /// Asks on a terminal; throws where the answer is no yes.
    ///
    /// - Parameter name: what is to be typed in the place of a yes, where items may be lost.
    static func ask(_ question: String, typing name: String? = nil, in context: CommandContext) throws(CommandError) {
        let prompt = question + (name.map { " Type '\($0)' to continue:" } ?? " [y/N]")
        context.output(Line.sentence(prompt, columns: context.size().columns - 1).rendered().dropLast() + " ")
        let answer = context.readAnswer()
        let isYes = name.map { answer == $0 } ?? ["y", "yes"].contains(answer?.lowercased())
        guard isYes else { throw CommandError(.failed, "aborted; nothing was changed") }
    }
}

extension CommandContext {
    /// Whether somebody sits there who can be asked.
    var isTerminal: Bool { isInputTerminal && isOutputTerminal }
}
