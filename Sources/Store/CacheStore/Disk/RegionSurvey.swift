/// What the `DiskCleaner` does with the live items of a region. To keep an item is to copy it.
enum RegionTreatment {
    case keepAll
    /// Only the stubs of unconfirmed slices are removed; see `KeptSlices`.
    case keepConfirmed
    /// Items that were read lose one read, and the others are evicted.
    case keepRead
    case keepNone
    /// Each item loses one read and stays where it is. The region goes to the end of the queue.
    case skip
}

/// A count of the live items in the oldest region, which decides how it is cleaned.
struct RegionSurvey {
    var unconfirmedBytes = 0
    /// The bytes of the other items that were read.
    var readBytes = 0

    /// - Parameters:
    ///   - mayCopy: whether the write budget allows copies.
    ///   - mustFree: writers cannot wait for another region.
    /// - Returns: also how many bytes may be copied.
    func treatment(regionBytes: Int, mayCopy: Bool, mustFree: Bool) -> (RegionTreatment, copyBytes: Int) {
        if mayCopy, unconfirmedBytes >= regionBytes / 4 { return (.keepConfirmed, .max) }
        let isMostlyRead = readBytes > regionBytes / 2
        if isMostlyRead, !mustFree { return (.skip, .max) }
        return (mayCopy ? .keepRead : .keepNone, isMostlyRead ? regionBytes / 2 : .max)
    }
}
