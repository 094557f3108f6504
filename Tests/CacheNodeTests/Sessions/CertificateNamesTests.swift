import ClusterCore
import Testing

@testable import CacheNode

@Test(arguments: [
    ("10.0.0.1 10.0.0.2 n1 pool.test", "10.0.0.1 10.0.0.2"),
    ("N2.shop.test n1", "n1 n2.shop.test"),
    ("lb.test n1 pool.test", "n1 pool.test"),
    ("10.0.0.1 pool.test", "10.0.0.1 pool.test"),
    ("*.test", "pool.test pool.test"),
    ("*.shop.test", "n1.shop.test n2.shop.test"),
    ("localhost n1 cache.shop.test", "n1 cache.shop.test"),
    ("n1.shop.test", "n1.shop.test n2.shop.test"),
    ("10.0.0.1 n1", "10.0.0.1 10.0.0.2"),
    ("a|b", "10.0.0.1 10.0.0.2"),
])
func `auto-discovery names each member by what the certificate covers`(subjects: String, hosts: String) {
    let places = [1, 2].map { Endpoint(.v4(10 << 24 | $0), port: 11214) }
    let certificate = CertificateNames(
        subjects: subjects.split(separator: " ").map(String.init),
        own: ("n1", places[0].address),
        seeds: [HostAndPort(host: "pool.test", port: 11212)]
    )
    #expect(certificate.hosts(of: places, names: [places[1]: "n2"]).joined(separator: " ") == hosts)
}
