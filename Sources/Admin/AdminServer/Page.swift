// The page at `/` of the admin port.
//
// It is made of texts in the program, which browsers get as they stand here. It asks the node that it came from and
// nobody else: no framework, no font, no picture from outside, and a policy that forbids all of that. Verdict, rates
// and previews are the node's; the page judges nothing.
//
//     /v1/live ──▶ live.js ──▶ state.js ──▶ views: verdict.js, ring.js, nodes.js, … ──▶ dom.js ──▶ the document
//
// At every change each view makes its elements anew. To put those in the place of the old ones would take focus and
// selection from the reader every two seconds, so `dom.js` changes only what differs. It is also the one way into the
// document, and makes text of every string: keys, names and values are strangers' bytes.

/// A file of the page.
struct Page {
    var contentType: String
    var text: String

    /// What browsers may load for it, and from where. Those that know trusted types read no string as markup.
    static let policy =
        "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; "
        + "require-trusted-types-for 'script'"

    /// By path; 100 KB at most, all together.
    static let files: [String: Page] = [
        "/": Page(contentType: "text/html; charset=utf-8", text: document),
        "/icon.svg": Page(contentType: "image/svg+xml", text: icon),
        "/page.css": Page(contentType: "text/css; charset=utf-8", text: style),
        "/page.js": module(script),
        "/state.js": module(stateModule),
        "/api.js": module(apiModule),
        "/live.js": module(liveModule),
        "/dom.js": module(domModule),
        "/parts.js": module(partsModule),
        "/words.js": module(wordsModule),
        "/members.js": module(membersModule),
        "/verdict.js": module(verdictModule),
        "/ring.js": module(ringModule),
        "/key.js": module(keyModule),
        "/nodes.js": module(nodesModule),
        "/tasks.js": module(tasksModule),
        "/events.js": module(eventsModule),
        "/history.js": module(historyModule),
        "/chart.js": module(chartModule),
        "/traffic.js": module(trafficModule),
        "/access.js": module(accessModule),
        "/acts.js": module(actsModule),
    ]

    private static func module(_ text: String) -> Page {
        Page(contentType: "text/javascript; charset=utf-8", text: text)
    }
}
