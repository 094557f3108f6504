import ClusterCore

extension Metrics {
    static func text(applications list: ApplicationList) -> String {
        var page = Page()
        page.family(
            "henge_applications",
            "gauge",
            """
            Applications in this node's list, by state. At most \(ApplicationList.existingMax) exist, and \
            \(ApplicationList.namesMax) with the removed ones.
            """
        )
        let (admitted, changing) = (list.records.count(where: \.isAdmitted), list.records.count(where: \.needsFlush))
        let counts = [
            ("active", admitted), ("changing", changing), ("removed", list.records.count - admitted - changing),
        ]
        for (state, count) in counts { page.sample("henge_applications", [("state", state)], count) }
        return page.text
    }
}
