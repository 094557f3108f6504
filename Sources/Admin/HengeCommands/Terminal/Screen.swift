private import Glibc
private import Reactor
private import Synchronization

/// A terminal in full-screen use by a command.
struct Screen: Sendable {
    struct Size: Hashable, Sendable {
        /// Also the size that is assumed without a terminal.
        static let usual = Size(columns: 80, rows: 24)

        var columns: Int
        var rows: Int
    }

    var begin: @Sendable () -> Void
    /// Leaves the terminal as it was.
    var end: @Sendable () -> Void
    /// What was pressed since the last call; does not wait.
    var keys: @Sendable () -> [Keystroke]
}

extension Screen {
    private static let endingSignals = [SIGTERM, SIGINT, SIGHUP, SIGQUIT]
    /// The signal that waits for the terminal to be restored; 0: none.
    private static let heldSignal = Atomic<Int32>(0)
    private static let usualSettings = Mutex<termios?>(nil)

    /// The terminal of this process.
    static let process = Screen(begin: take, end: restore, keys: readKeys)

    /// The size of the terminal at standard output.
    static func processSize() -> Size {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0, size.ws_row > 0 else {
            return .usual
        }
        return Size(columns: Int(size.ws_col), rows: Int(size.ws_row))
    }

    private static func take() {
        var settings = termios()
        guard tcgetattr(STDIN_FILENO, &settings) == 0 else { return }
        usualSettings.withLock { $0 = settings }
        for number in endingSignals {
            signal(number) { number in
                Screen.heldSignal.store(number, ordering: .relaxed)
                // A second signal ends the process at once.
                signal(number, SIG_DFL)
            }
        }
        cfmakeraw(&settings)
        tcsetattr(STDIN_FILENO, TCSADRAIN, &settings)
        // Switches to the alternate screen, hides the cursor and disables line wrapping.
        _ = WholeFile.write(Array("\u{1b}[?1049h\u{1b}[?25l\u{1b}[?7l".utf8), to: STDOUT_FILENO)
    }

    private static func restore() {
        guard var settings = usualSettings.withLock({ $0 }) else { return }
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
        _ = WholeFile.write(Array("\u{1b}[?7h\u{1b}[?25h\u{1b}[?1049l".utf8), to: STDOUT_FILENO)
        for number in endingSignals { signal(number, SIG_DFL) }
        let held = heldSignal.load(ordering: .relaxed)
        // The shell's convention for an exit by signal.
        if held != 0 { exit(128 + held) }
    }

    private static func readKeys() -> [Keystroke] {
        if heldSignal.load(ordering: .relaxed) != 0 { return [.interrupt] }
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&input, 1, 0) > 0 else { return [] }
        var bytes = [UInt8](repeating: 0, count: 1024)
        let count = read(STDIN_FILENO, &bytes, bytes.count)
        // The end of the input counts as a request to quit.
        return count > 0 ? Keystroke.all(in: String(decoding: bytes[..<count], as: UTF8.self)) : [.interrupt]
    }
}
