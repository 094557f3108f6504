import AdminServer
import Testing

@testable import HengeCommands

@Suite struct KeyReasonTests {
    private func owner(_ reason: String?, inSync: Bool = true, silent: Bool = false) -> KeyReport.Owner {
        var owner = KeyReport.Owner(name: "n1", inSync: inSync, silent: silent)
        owner.removal = reason.map { KeyReport.Removal(.init(rawValue: $0), unixMilliseconds: 60_000) }
        return owner
    }

    private func report(_ owners: KeyReport.Owner..., holder: String? = "n1", knowsOwners: Bool = true) -> KeyReport {
        var report = KeyReport(NamedKey("a", tenant: "shop"), slice: 1, epoch: 1, holder: holder, owners: owners)
        report.explain(knowsOwners: knowsOwners)
        return report
    }

    @Test func `the primary's removal counts, then an in-sync replica's, then an empty start`() {
        #expect(report(owner("deleted"), owner("evicted")).reason?.rawValue == "deleted")
        #expect(report(owner("lost"), owner("evicted")).reason?.rawValue == "evicted")
        #expect(report(owner(nil, silent: true), owner("expired")).reason?.rawValue == "expired")
        #expect(report(owner(nil), owner("lost"), owner("deleted", inSync: false)).reason == .lost)
    }

    @Test func `a key with an item has no reason, and one without a current answer has an unknown one`() {
        let present = KeyReport.Owner(name: "n1", inSync: true, item: .init(version: 1, bytes: 1))
        #expect(report(present, owner("evicted")).reason == nil)
        let tombstone = KeyReport.Owner(name: "n1", inSync: true, item: .init(version: 1, deleted: true, bytes: 0))
        for report in [
            report(tombstone), report(owner(nil), owner("deleted", inSync: false)),
            report(owner("deleted"), holder: nil), report(owner("deleted"), knowsOwners: false),
        ] {
            #expect(report.reason == .unknown && report.removedUnixMilliseconds == nil)
        }
    }

    @Test func `the text has the reason, its time and the other tenants`() {
        var report = report(owner("deleted"))
        report.otherTenants = ["blog"]
        #expect(
            KeyText.lines(report, now: 780_000, columns: 100).suffix(2).map(\.text) == [
                "reason  deleted at 1970-01-01T00:01:00Z, 12 min ago. A client deleted the item.",
                "hint    Other tenants have a key of this name: blog.",
            ]
        )
    }
}
