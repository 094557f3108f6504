/// The value of memcached's `-o ext_path=FILE:SIZE[:BUCKET]`.
struct ExtstorePath: Sendable {
    /// As it was written.
    let path: String
    let directory: String
    let fileName: String
    let size: String
    /// What memcached uses the file for, if it has several.
    let bucket: String?

    init(_ text: String) throws(SettingsError) {
        let fields = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        guard (2...3).contains(fields.count), !fields[1].isEmpty else {
            throw SettingsError("-o ext_path: '\(text)' is not FILE:SIZE, such as /data/file:64G")
        }
        path = fields[0]
        let file = fields[0].unicodeScalars
        let slash = file.lastIndex(of: "/")
        fileName = String(file[(slash.map(file.index(after:)) ?? file.startIndex)...])
        guard !["", ".", ".."].contains(fileName) else {
            throw SettingsError(
                "-o ext_path: '\(fields[0])' is not a file: name one, or use --disk-path for a directory"
            )
        }
        directory = slash.map { $0 == file.startIndex ? "/" : String(file[..<$0]) } ?? "."
        (size, bucket) = (fields[1], fields.count == 3 ? fields[2] : nil)
    }
}
