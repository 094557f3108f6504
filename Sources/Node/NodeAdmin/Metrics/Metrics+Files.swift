extension Metrics {
    static func text(unusableFiles count: Int) -> String {
        var page = Page()
        page.gauge(
            "henge_unusable_files",
            "Settings, key, certificate and access files that changed and cannot be used. The log has the reasons.",
            UInt64(count)
        )
        return page.text
    }
}
