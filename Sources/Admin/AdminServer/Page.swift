// The dashboard at `/` of the admin port.
//
// It consists of the files in CDashboard/Files, which browsers get unchanged. It contacts only the node that served it:
// it has no external framework, font or image, and its content security policy forbids them. The node computes health,
// rates and previews; the dashboard only displays them.
//
//     /v1/live ──▶ live.js ──▶ state.js ──▶ views: verdict.js, ring.js, nodes.js, … ──▶ dom.js ──▶ the document
//
// Each view rebuilds its elements at every change. Replacing the old ones would reset the user's focus and selection
// every two seconds, so `dom.js` changes only what differs. It is also the only code that writes to the document, and
// inserts every string as text, because keys, names and values are untrusted.

import CDashboard

/// A file of the page.
struct Page {
    var contentType: String
    var bytes: [UInt8]

    /// The content security policy. Browsers that support Trusted Types never parse a string as markup.
    static let policy =
        "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; "
        + "require-trusted-types-for 'script'"

    /// The dashboard's files by path. Together they have at most 100 KB.
    static let files = Dictionary(
        uniqueKeysWithValues: UnsafeBufferPointer(start: cdashboard_files, count: cdashboard_file_count).map { file in
            let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.count))
            return (String(cString: file.path), Page(contentType: String(cString: file.content_type), bytes: bytes))
        }
    )
}
