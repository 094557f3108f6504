import ClusterCore
import MemcacheProtocol
import Testing

@Suite struct MetaResponseTests {
    @Test func `codes are those of memcached`() {
        let codes = MetaCode.allCases.map { code in written { MetaResponse.code(code, to: &$0) } }
        #expect(codes == ["HD", "EN", "NF", "NS", "EX", "MN"])
    }

    @Test func `a hit tells what was asked for`() {
        let line = with("k") { key in
            with("7") { opaque in
                written { buffer in
                    MetaResponse.valueCode(length: 12, to: &buffer)
                    MetaResponse.opaque(opaque, to: &buffer)
                    MetaResponse.key(key, isEncoded: false, to: &buffer)
                    MetaResponse.clientFlags(.max, to: &buffer)
                    MetaResponse.unique(.max, to: &buffer)
                    MetaResponse.size(12, to: &buffer)
                    MetaResponse.secondsLeft(nil, to: &buffer)
                    MetaResponse.secondsLeft(0, to: &buffer)
                    MetaResponse.secondsLeft(30, to: &buffer)
                    MetaResponse.isFetched(true, to: &buffer)
                    MetaResponse.isFetched(false, to: &buffer)
                    MetaResponse.idleSeconds(9, to: &buffer)
                    MetaResponse.lineEnd(to: &buffer)
                }
            }
        }
        #expect(line == "VA 12 O7 kk f4294967295 c18446744073709551615 s12 t-1 t0 t30 h1 h0 l9\r\n")
    }

    @Test func `keys are shown in base64 where they came so or would break the line`() {
        let cases = [
            ("ab", false, " kab"), ("ab", true, " kYWI= b"), ("a b", false, " kYSBi b"), ("a\tb", false, " ka\tb"),
        ]
        for (key, isEncoded, text) in cases {
            #expect(with(key) { key in written { MetaResponse.key(key, isEncoded: isEncoded, to: &$0) } } == text)
        }
    }

    @Test func `meta flags come in memcached's order`() {
        let cases: [(MetaFlags, Bool, String)] = [
            ([], false, ""), ([], true, " W"), (.stale, true, " X W"), ([.stale, .won], false, " Z X"),
            (.won, false, " Z"), (.encodedKey, false, ""),
        ]
        for (metaFlags, isWinner, text) in cases {
            #expect(written { MetaResponse.metaFlags(metaFlags, isWinner: isWinner, to: &$0) } == text)
        }
    }

    @Test func `me tells all in one line`() {
        func line(_ key: String, isEncoded: Bool, secondsLeft: UInt32?, isFetched: Bool) -> String {
            with(key) { key in
                written {
                    MetaResponse.debug(
                        key: key,
                        isEncoded: isEncoded,
                        secondsLeft: secondsLeft,
                        idleSeconds: 2,
                        unique: 9,
                        isFetched: isFetched,
                        classID: 1,
                        itemBytes: 63,
                        to: &$0
                    )
                }
            }
        }
        #expect(
            line("k", isEncoded: false, secondsLeft: nil, isFetched: false)
                == "ME k exp=-1 la=2 cas=9 fetch=no cls=1 size=63\r\n"
        )
        #expect(
            line("ab", isEncoded: true, secondsLeft: 30, isFetched: true)
                == "ME YWI= exp=30 la=2 cas=9 fetch=yes cls=1 size=63\r\n"
        )
    }
}

@Suite struct MetaReturnsTests {
    @Test func `flags come out in the order in which they went in`() {
        // A request has at most eight of the nine flags, because the letter t stands for two of them.
        let flags = MetaReturns.Flag.allCases.filter { $0 != .secondsLeftBefore }
        for order in [flags, flags.reversed(), Array(flags[3...]), []] {
            var returns = MetaReturns()
            for flag in order { returns.append(flag) }
            #expect(returns.isEmpty == order.isEmpty)
            var out: [MetaReturns.Flag] = []
            while let flag = returns.next() { out.append(flag) }
            #expect(out == order)
        }
    }
}
