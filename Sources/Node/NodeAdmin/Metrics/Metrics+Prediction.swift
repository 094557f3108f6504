import CacheNode

extension Metrics.Page {
    /// Adds the hit ratios at other capacities.
    mutating func add(_ prediction: MissCurve.Prediction) {
        family(
            "henge_predicted_hit_ratio",
            "gauge",
            "Hit ratio of this node's slices at a multiple of its capacity. It is measured at 1, and 0 without reads."
        )
        for (factor, ratio) in zip(MissCurve.factors, prediction.hitRatios) {
            sample("henge_predicted_hit_ratio", [("capacity", factor < 1 ? "\(factor)" : "\(Int(factor))")], ratio)
        }
        gauge(
            "henge_prediction_reads",
            "Reads that the predicted hit ratios are based on. Use it to weight the nodes.",
            UInt64(prediction.reads)
        )
        gauge(
            "henge_prediction_warming_up",
            "1 while the predicted hit ratios may understate the effect of another capacity.",
            prediction.isWarmingUp ? 1 : 0
        )
        family("henge_prediction_sampling_ratio", "gauge", "Share of the keys whose requests are simulated.")
        sample("henge_prediction_sampling_ratio", [], prediction.samplingRate)
        counter(
            "henge_prediction_dropped_samples_total",
            "Sampled requests that were not simulated, because too many were waiting.",
            UInt64(prediction.droppedEvents)
        )
    }
}
