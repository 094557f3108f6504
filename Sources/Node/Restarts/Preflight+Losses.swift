import CacheStore
import Membership
import NodeRuntime
import Persistence
import Settings
import Startup

extension Preflight.Request {
    /// Names the changes of the settings with which the next process would discard items of the running one.
    func losses(under plan: StartPlan) -> [String] {
        let hasLessMemory = memoryBytes.map { plan.settings.memoryBytes < $0 } ?? false
        let memory = "store.memory is lower, which discards the items that no longer fit"
        return [diskLoss(under: plan), hasLessMemory ? memory : nil].compactMap(\.self)
    }

    private func diskLoss(under plan: StartPlan) -> String? {
        guard let diskFile else { return nil }
        guard let file = plan.diskFile, let disk = plan.configuration.disk else {
            return "disk.path is no longer set, which discards the items on disk"
        }
        guard file.identity == diskFile else { return "disk.path names another file, which discards the items on disk" }
        guard let geometry = DiskFile.geometry(at: file.path, owner: plan.configuration.own.id) else {
            return "the header of \(file.path) is unreadable, which discards the items on disk"
        }
        guard geometry.regionBytes == disk.regionBytes else {
            return """
                disk.size does not suit the file's regions of \(geometry.regionBytes >> 20)MiB, which discards the items \
                on disk
                """
        }
        guard disk.regionCount < geometry.regionCount else { return nil }
        let bytes = (geometry.regionCount - disk.regionCount) * disk.regionBytes
        return "disk.size is lower, which discards the items in the last \(bytes >> 20)MiB of the file"
    }
}
