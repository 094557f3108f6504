import ArgumentParser

/// Prints pages of the manual.
struct ManualCommand: ContextCommand {
    static let configuration = CommandConfiguration(
        commandName: "manual",
        abstract: "Print a manual page, or list all pages.",
        discussion: "To read a page: henge manual henge-drain.1 | man -l -"
    )

    @Argument(help: "the page name, as listed by 'henge manual'") var page: String?
    @Option(help: ArgumentHelp("print a reference page in Markdown instead of a manual page", valueName: "NAME"))
    var markdown: MarkdownPage?

    func run(in context: CommandContext) async throws -> ExitStatus {
        if let markdown {
            guard page == nil else { throw CommandError(.usage, "pass either a page name or --markdown, not both") }
            context.output(markdown.text)
            return .done
        }
        let pages = ManualPage.all(version: context.version)
        guard let page else {
            context.output(pages.map { $0.fileName + "\n" }.joined())
            return .done
        }
        guard let found = pages.first(where: { $0.fileName == page }) else {
            throw CommandError(.usage, "unknown page '\(page)'; run 'henge manual' to list the pages")
        }
        context.output(found.text)
        return .done
    }
}

/// Prints a shell completion script for commands, flags and node names.
struct Completion: ContextCommand {
    enum Shell: String, ExpressibleByArgument, CaseIterable {
        case bash
        case zsh
        case fish

        fileprivate var script: CompletionShell {
            switch self {
            case .bash: .bash
            case .zsh: .zsh
            case .fish: .fish
            }
        }
    }

    static let configuration = CommandConfiguration(
        commandName: "completion",
        abstract: "Print a shell completion script.",
        discussion: "For bash: source <(henge completion bash). The Debian package installs all three scripts."
    )

    @Argument(help: "bash, zsh or fish") var shell: Shell

    func run(in context: CommandContext) async throws -> ExitStatus {
        context.output(Henge.completionScript(for: shell.script) + "\n")
        return .done
    }
}

extension CompletionKind {
    /// Completes member names from the running cluster.
    static var node: CompletionKind { .shellCommand("henge status --names --timeout 2s 2>/dev/null") }
}
