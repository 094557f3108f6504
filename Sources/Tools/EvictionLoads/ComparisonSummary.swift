import Glibc

/// The results of several loads.
package struct ComparisonSummary: CustomStringConvertible {
    /// A load above one of these is clearly worse than on LRU.
    private static let ratioMax = 1.1
    private static let excessLossMax = 5.0

    /// The geometric mean.
    package let meanRatio: Double
    private let ratios: [Double]
    private let losses: [Double]

    package init(_ results: [Comparison]) {
        (ratios, losses) = (results.map(\.ratio), results.map(\.excessLoss))
        meanRatio = exp(ratios.reduce(0) { $0 + log($1) } / Double(ratios.count))
    }

    package var description: String {
        """
        \(ratios.count) loads
        misses beside LRU: geometric mean \(meanRatio.text(3)), worst \((ratios.max() ?? 0).text(3)), \
        \(ratios.count { $0 > Self.ratioMax }) loads above \(Self.ratioMax)
        items lost beyond LRU: worst \((losses.max() ?? 0).text(1)) points, \
        \(losses.count { $0 > Self.excessLossMax }) loads above \(Self.excessLossMax)
        """
    }
}

extension Double {
    /// The number with at most so many decimals.
    func text(_ decimals: Double) -> String { "\((self * pow(10, decimals)).rounded() / pow(10, decimals))" }
}
