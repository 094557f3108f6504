// The page at `/` of the admin port.
//
// It is made of the files in CDashboard/Files, which browsers get unchanged. It asks the node that it came from and
// nobody else: no framework, no font, no picture from outside, and a policy that forbids all of that. Health, rates
// and previews are the node's; the page judges nothing.
//
//     /v1/live ──▶ live.js ──▶ state.js ──▶ views: verdict.js, ring.js, nodes.js, … ──▶ dom.js ──▶ the document
//
// At every change each view makes its elements anew. To put those in the place of the old ones would take focus and
// selection from the reader every two seconds, so `dom.js` changes only what differs. It is also the one way into the
// document, and makes text of every string: keys, names and values are strangers' bytes.

import CDashboard

/// A file of the page.
struct Page {
    var contentType: String
    var bytes: [UInt8]

    /// What browsers may load for it, and from where. Those that know trusted types read no string as markup.
    static let policy =
        "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; "
        + "require-trusted-types-for 'script'"

    /// By path; 100 KB at most, all together.
    static let files = Dictionary(
        uniqueKeysWithValues: UnsafeBufferPointer(start: cdashboard_files, count: cdashboard_file_count).map { file in
            let bytes = Array(UnsafeBufferPointer(start: file.bytes, count: file.count))
            return (String(cString: file.path), Page(contentType: String(cString: file.content_type), bytes: bytes))
        }
    )
}
