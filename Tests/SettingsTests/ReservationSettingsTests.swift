import ClusterCore
import Testing

@testable import Settings

@Suite struct ReservationSettingsTests {
    @Test func `a list is sorted, takes decimals, and allows an equals sign in a prefix`() throws {
        let list = try SettingValue.text("tenant:blog=10%, sessions=3%,prefix:a=b:=12.5%").asReservations()
        #expect(list.text == "prefix:a=b:=12.5%,sessions=3%,tenant:blog=10%")
        #expect(try SettingValue.list(list.list.map(\.text)).asReservations() == list)
        #expect(try SettingValue.text("").asReservations().isEmpty)
    }

    @Test(arguments: [
        ("blog=10%", "write tenant:NAME=10%"), ("sessions", "is not a reservation"), ("sessions=10", "no valid share"),
        ("sessions=1G", "no valid share"), ("sessions=10.25%", "no valid share"), ("sessions=-5%", "no valid share"),
        ("sessions=900000000000%", "no valid share"), ("sessions=2.9%", "at least 3%"), ("prefix:=10%", "no prefix"),
        ("prefix:*=10%", "no prefix"), ("prefix:a*=10%", "is a pattern"), ("tenant:=10%", "does not name a tenant"),
        ("sessions=5%,sessions=6%", "reserved twice"), ("prefix:a=50%,prefix:b=50%", "add up to 100%"),
        ("prefix:\(String(repeating: "x", count: 251))=5%", "shorten it"),
        ((0..<17).map { "prefix:\($0)=3%" }.joined(separator: ","), "the limit is 16"),
    ])
    func `a bad list is refused with its remedy`(text: String, reason: String) {
        #expect {
            try SettingValue.text(text).asReservations()
        } throws: {
            "\($0)".contains(reason)
        }
    }
}
