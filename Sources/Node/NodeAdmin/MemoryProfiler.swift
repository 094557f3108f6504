import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime
import Reactor
import Startup
import Synchronization

/// This node's part of `MemoryReport`. It runs the simulations all the time, and scans the store only when asked.
final class MemoryProfiler: Sendable {
    /// Requests share a scan until it has been over for this long.
    private static let reuseMilliseconds: UInt64 = 1000
    private static let scanPause = Duration.milliseconds(1)

    private let shared: SharedState
    private let rule: PrefixRule
    private let latestPrediction = Mutex(MissCurve.Prediction())
    private let latestScan = Mutex<(task: Task<MemoryReport, Never>, validUntil: Instant)?>(nil)

    init(shared: SharedState, separator: UInt8) {
        self.shared = shared
        rule = PrefixRule(separator: separator)
    }

    var prediction: MissCurve.Prediction { latestPrediction.withLock { $0 } }

    /// Runs until it is cancelled.
    func simulate() async {
        guard let shards = shared.shards else { return }
        var curve = MissCurve(isMemoryTight: shared.configuration.withheldBytes > 0)
        while !Task.isCancelled {
            let pause = curve.step(shards, now: shared.now)
            let prediction = curve.prediction
            latestPrediction.withLock { $0 = prediction }
            await SharedTimer.wait(everyMilliseconds: pause)
        }
    }

    /// Both arguments are the traffic of this node.
    func report(with traffic: TrafficReport, subprefixes: [TrafficReport.Row]) async -> MemoryReport {
        let content = await currentScan().value
        var requests = MemoryReport()
        requests.prefixes = traffic.prefixes.filter { $0.reads > 0 }.map { MemoryReport.Row($0) }
        requests.subprefixes = subprefixes.map { MemoryReport.Row($0) }
        requests.tenants = traffic.tenants.map { MemoryReport.Row($0) }
        requests.other = MemoryReport.Row(traffic.other)
        let prediction = prediction
        requests.curve = zip(MissCurve.factors, prediction.hitRatios).map(MemoryReport.Point.init)
        (requests.curveReads, requests.curveSeconds) = (prediction.reads, prediction.seconds)
        requests.warmingUp = prediction.isWarmingUp
        requests.reservations = content.slices > 0 ? shared.reservationReports : nil
        return MemoryReport(sum: [content, requests])
    }

    private func currentScan() -> Task<MemoryReport, Never> {
        latestScan.withLock { latest in
            if let latest, SystemClock.monotonic() < latest.validUntil { return latest.task }
            let task = Task { await self.scan() }
            latest = (task, .distantFuture)
            return task
        }
    }

    private func scan() async -> MemoryReport {
        defer {
            let end = SystemClock.monotonic().advanced(byMilliseconds: Self.reuseMilliseconds)
            latestScan.withLock { $0?.validUntil = end }
        }
        guard let shards = shared.shards else { return MemoryReport() }
        var random = SystemRandomNumberGenerator()
        var scan = ContentScan(shards, rule: rule, using: &random)
        while scan.step(shards, now: shared.now) { try? await Task.sleep(for: Self.scanPause) }
        var report = MemoryReport(sum: [rows(of: scan)])
        let (plain, compressed) = scan.estimateCompression()
        (report.plainBytes, report.compressedBytes) = (plain * report.total.bytes, compressed * report.total.bytes)
        (report.slices, report.sampledItems) = (scan.servedSlices, scan.sampledItems)
        report.compresses = shards.compresses
        report.memoryBytes = scan.servedSlices > 0 ? Double(shards.limitBytes) : 0
        return report
    }

    private func rows(of scan: ContentScan) -> MemoryReport {
        let names = shared.tenantNames
        func tenant(_ number: UInt32) -> String { names[number] ?? "\(number)" }
        func row(_ name: String, of owner: UInt32 = 0, _ tally: ContentScan.Tally) -> MemoryReport.Row {
            var row = MemoryReport.Row(name: name, tenant: owner == 0 ? nil : tenant(owner))
            (row.items, row.unreadItems) = (tally.items, tally.unreadItems)
            (row.bytes, row.unreadBytes) = (tally.bytes, tally.unreadBytes)
            return row
        }
        var report = MemoryReport()
        report.prefixes = scan.prefixes.map { row(String(decoding: $0.bytes, as: UTF8.self), of: $0.tenant, $1) }
        report.subprefixes = scan.subprefixes.map { name, subprefix in
            var part = row(String(decoding: name.bytes, as: UTF8.self), of: name.tenant, subprefix.tally)
            part.parent = String(decoding: subprefix.parent, as: UTF8.self)
            return part
        }
        report.tenants = scan.tenants.map { row(tenant($0), $1) }
        (report.other, report.onDisk) = (row(report.other.name, scan.other), row(report.onDisk.name, scan.onDisk))
        return report
    }
}
