import Foundation

/// The repository's files, as text.
enum SourceTree {
    static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// Files below a folder whose names end in one of the endings; all where there is none.
    static func files(_ folder: String, endings: [String] = []) -> [URL] {
        let start = root.appending(path: folder)
        guard let all = FileManager.default.enumerator(at: start, includingPropertiesForKeys: [.isRegularFileKey])
        else { return [] }
        return all.compactMap { $0 as? URL }.filter { file in
            guard (try? file.resourceValues(forKeys: [.isRegularFileKey]))?.isRegularFile == true else { return false }
            return endings.isEmpty || endings.contains { file.path().hasSuffix($0) }
        }.sorted { $0.path() < $1.path() }
    }

    /// The names of the files and folders directly in a folder.
    static func entries(_ folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: root.appending(path: folder).path())
    }

    static func name(_ file: URL) -> String {
        String(file.path().dropFirst(root.path().count))
    }

    /// A line without its `//` comment and its string literals.
    static func code(_ line: Substring) -> String {
        var text = ""
        var isQuoted = false
        var previous: Character = " "
        for character in line {
            if character == "\"", previous != "\\" { isQuoted.toggle() }
            if character == "/", previous == "/", !isQuoted { return String(text.dropLast()) }
            if !isQuoted { text.append(character) }
            previous = character
        }
        return text
    }

    /// The lines of the Swift files below a folder, without comments and string literals.
    static func swiftFiles(_ folder: String) throws -> [(name: String, lines: [String])] {
        try files(folder, endings: [".swift"]).map { file in
            (name(file), try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(code))
        }
    }

    /// The identifiers and keywords of a line.
    static func words(_ line: String) -> [String] {
        line.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.map(String.init)
    }
}
