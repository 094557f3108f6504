import Accounts
import ClusterCore
import Testing

/// Lines differ by their rights here, in place of passwords.
@Suite struct ApplicationSeedTests {
    private static let (old, new, own) = ("shop shop read -", "shop shop write -", "reports shop read -")

    private static var shop: ApplicationRecord {
        var record = ApplicationRecord(takingOver: "shop")
        record.add(.init(users: [old]), flushes: false, unixMilliseconds: 10)
        return record
    }

    private func admitted(
        _ lines: [String],
        seed: [ApplicationRecord] = [shop],
        list: ApplicationRecord...
    ) throws -> Set<String> {
        let file = try Users((ApplicationList(seed).seedLines + lines).joined(separator: "\r\n"))
        return Set(file.following(ApplicationList(list)).credentials.map(\.line))
    }

    @Test func `an older file revives neither a removed application nor a replaced password`() throws {
        var (removed, rotated) = (Self.shop, Self.shop)
        removed.remove(unixMilliseconds: 20)
        rotated.set(ApplicationRecord.Access(users: [Self.new]), unixMilliseconds: 20)
        let lines = [Self.old, Self.own, "ann - read -"]
        #expect(try admitted(lines, list: removed) == ["ann - read -"])
        #expect(try admitted(lines, seed: [], list: removed) == ["ann - read -"])
        #expect(try admitted(lines, list: rotated) == [Self.new, Self.own, "ann - read -"])
        removed.add(.init(users: [Self.new]), flushes: false, unixMilliseconds: 30)
        #expect(try admitted(lines, list: removed) == ["ann - read -"])
        removed.noteFlushed()
        #expect(try admitted(lines, list: removed) == [Self.new, "ann - read -"])
        #expect(try admitted([Self.new, Self.own], seed: [removed], list: removed) == [Self.new, Self.own])
    }

    @Test func `an operator's edits of a node's file hold`() throws {
        #expect(try admitted([], list: Self.shop) == [])
        #expect(try admitted([Self.new], list: Self.shop) == [Self.new])
        #expect(try admitted([Self.own], seed: [], list: Self.shop) == [Self.old, Self.own])
        // The list's user conflicts with this one.
        #expect(try admitted(["shop other read -"], seed: [], list: Self.shop) == ["shop other read -"])
    }

    @Test func `a record admits nobody to another tenant`() throws {
        var record = Self.shop
        record.set(
            ApplicationRecord.Access(users: ["shop blog read -", "default shop read -", "x"]),
            unixMilliseconds: 20
        )
        #expect(try admitted([], seed: [], list: record) == [])
    }

    @Test func `files without a seed keep their credentials until the list has some`() throws {
        let keys = try [("shop", "shop"), ("web", "shop,blog"), ("wiki", "wiki")].enumerated().map { index, each in
            let material = [UInt8](repeating: UInt8(index), count: GatewayKey.bytes)
            return try GatewayKey(name: each.0, tenants: each.1, rights: "read", material: material)
        }
        let users = try Users("\(Self.old)\nblog blog read -")
        let list = ApplicationList(takingOver: users, try GatewayKeys(keys.map(\.line).joined(separator: "\n")))
        var record = try #require(list.records.first)
        #expect(list.records.map(\.name) == ["shop"])
        #expect(try admitted([Self.old], seed: [], list: record) == [Self.old])
        record.set(ApplicationRecord.Access(users: [Self.new]), unixMilliseconds: 20)
        #expect(try admitted([Self.old, Self.own], seed: [], list: record) == [Self.new, Self.own])
        record.remove(unixMilliseconds: 30)
        #expect(ApplicationList([record]).entries(file: keys, seed: ApplicationList()).map(\.name) == ["web", "wiki"])
    }

    @Test func `a damaged record is an error with its line`() {
        let text = "# users\n" + ApplicationList([Self.shop]).seedLines[0].dropLast(4)
        #expect(#expect(throws: UsersError.self) { try Users(text) }?.line == 2)
        #expect(#expect(throws: UsersError.self) { try GatewayKeys(text) }?.line == 2)
    }
}
