import ClusterCore
import FileChanges
import Testing

/// The node `d` with users of revision 3, beside the voters `a`, `b` and `c`.
private struct Joiner {
    var survey: RevisionSurvey
    var view = RevisionSurvey.View(own: "d", living: ["a", "b", "c"], voters: ["a", "b", "c"])
    var own = ["users": 3]
    private(set) var now = Instant(nanoseconds: 0)

    init(isServing: Bool = false, wasMember: Bool = false) {
        survey = RevisionSurvey(waits: !isServing, wasMember: wasMember, now: now)
    }

    var source: String? { survey.source(in: view, now: now)?.member }

    /// Returns the members that were asked. Those without a revision do not reply.
    @discardableResult
    mutating func round(_ replies: [String: Int] = [:], after milliseconds: UInt64 = 0) -> [String] {
        now = now.advanced(byMilliseconds: milliseconds)
        let asked = survey.untold(in: view, own: own)
        for member in asked {
            if let revision = replies[member] { survey.note(["users": revision], of: member, isReply: true) }
        }
        survey.advance(to: now, in: view)
        return asked
    }
}

@Suite struct RevisionSurveyTests {
    @Test func `a node admits nobody until it has the newest files, and then falls silent`() {
        var node = Joiner()
        node.round(["a": 3, "b": 5, "c": 2], after: 60_000)
        #expect(node.survey.access == .nobody && node.source == "b")
        node.own = ["users": 5]
        #expect(node.round(["a": 3, "b": 5, "c": 2]) == ["a", "b", "c"], "the others learn of the new revision")
        #expect(node.survey.access == .all && node.source == nil)
        #expect(node.round() == [])
    }

    @Test func `replies of other new nodes are no evidence`() {
        var node = Joiner()
        node.view.living += ["e", "f", "g"]
        node.round(["a": 3, "e": 3, "f": 3, "g": 3])
        #expect(node.round(after: 60_000) == ["b", "c"])
        #expect(node.survey.access == .nobody)
    }

    @Test func `a silent member delays a start by a second, and is asked until it replies`() {
        var node = Joiner()
        node.round(["a": 3, "b": 3])
        node.round(after: 999)
        #expect(node.survey.access == .nobody)
        node.round(after: 1)
        #expect(node.survey.access == .all)
        node.round(["c": 4])
        #expect(node.survey.access == .all && node.source == "c")
    }

    @Test(arguments: [false, true])
    func `without a quorum only a former member uses its own tokens, after a while`(_ wasMember: Bool) {
        var node = Joiner(wasMember: wasMember)
        (node.view.living, node.view.voters) = ([], [])
        node.round(after: 4999)
        #expect(node.survey.access == .nobody)
        node.round(after: 1)
        #expect(node.survey.access == (wasMember ? .allButClients : .nobody))
    }

    @Test func `a serving node learns of a newer file from a request, and asks a member that was down again`() {
        var node = Joiner(isServing: true)
        node.round(["a": 3, "b": 3, "c": 3])
        node.survey.note(["users": 4], of: "b", isReply: false)
        node.survey.note(["users": 3], of: "b", isReply: true)
        #expect(node.source == "b", "a late reply hides nothing")
        node.view.living = ["a", "b"]
        node.round()
        node.view.living = ["a", "b", "c"]
        #expect(node.round() == ["c"])
    }

    @Test func `a declined file is not fetched again until there is a newer one`() {
        var node = Joiner()
        node.round(["a": 5, "b": 3, "c": 3])
        node.survey.noteFetched(["users": 5], from: "a")
        node.round()
        #expect(node.survey.access == .all && node.source == nil)
        node.survey.note(["users": 6], of: "a", isReply: false)
        #expect(node.source == "a")
    }

    @Test func `an unusable file keeps clients out, and is fetched again later`() {
        var node = Joiner()
        node.round(["a": 5, "b": 3, "c": 3])
        node.survey.noteUnusable(from: "a", now: node.now)
        node.round(after: 4999)
        #expect(node.survey.access == .allButClients && node.source == nil)
        node.round(after: 1)
        #expect(node.source == "a")
    }
}
