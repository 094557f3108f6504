package import AdminServer

// The handlers of a node, in the order of `AdminAPI`.

extension Administration {
    package func addHandlers(to routes: inout RouteHandlers) {
        routes.add(api.status) { _ in
            let gaps = await self.localReadSurvey.gaps()
            var status = await self.status()
            status.withoutLocalReads = gaps
            return status
        }
        routes.add(api.ring) { await self.ring(key: $0.query.has("key") ? try $0.query.key() : nil) }
        routes.add(api.tasks) { await self.tasks($0.reach) }
        routes.add(api.figures) { _ in await self.statistics() }
        routes.add(api.overview) { _ in await self.overview() }
        routes.add(api.history) { call in
            let since: UInt64 = try call.query.number("since")
            if let name = try call.query.text("tenant") { return try await self.history(of: name, since: since) }
            return await self.history(call.reach, since: since)
        }
        routes.add(api.traffic) { await self.traffic($0.reach) }
        routes.add(api.memory) { await self.memory($0.reach) }
        routes.add(api.log) { _ in await self.log() }
        routes.add(api.preview) { call in
            let asked = try call.query.preview()
            return try await self.preview(asked.operation, target: asked.target, force: asked.force)
        }
        routes.add(api.doctor) { _, _ in try await self.runDoctorCheck() }

        routes.add(api.key) { try await self.inspect($0.query.key(), $0.reach) }
        routes.addRaw(api.value) { .raw(try await self.run(.get($0.query.key()))) }
        routes.add(api.valueSet) { value, call in
            let query = call.query
            return try await self.write(
                .set(query.key(), value: value, flags: query.number("flags"), seconds: query.number("seconds"))
            )
        }
        routes.add(api.valueDelete) { _, call in try await self.write(.delete(call.query.key())) }
        routes.add(api.flush) { request, _ in try await self.write(.flush(tenant: request.tenant)) }
        routes.add(api.flushPrefix) { request, _ in
            try await self.flush(request)
            return NoFields()
        }
        routes.add(api.flushEstimate) { request, _ in try await self.preview(request) }

        routes.add(api.settings) { _ in await self.settings() }
        routes.add(api.settingsCompare) { _, _ in try await self.compareSettings() }
        routes.add(api.reload) { _, _ in try await self.reload() }

        routes.add(api.restart) { try await self.restart($0.request(by: $1.caller)) }
        routes.add(api.drain) { try await self.drain(node: $0.node, force: $0.force == true, by: $1.caller) }
        routes.add(api.undrain) { choice, _ in try await self.undrain(node: choice.node) }
        routes.add(api.brakeRelease) { _, _ in try await self.resumeRebalancing() }
        routes.add(api.forget) { choice, _ in try await self.forget(node: choice.node) }
        routes.add(api.form) { _, _ in try await self.form() }

        routes.add(api.upgrade) { _ in try await self.upgradeState() }
        routes.add(api.upgradeFinalize) { _, _ in try await self.upgrade(.finalize) }
        routes.add(api.upgradeHold) { _, _ in try await self.upgrade(.hold) }
        routes.add(api.upgradeResume) { _, _ in try await self.upgrade(.resume) }

        let keyDesk = KeyRingDesk(node: node)
        routes.add(api.keyring) { _ in try await keyDesk.keyRing() }
        routes.add(api.keyringInstall) { request, _ in try await keyDesk.change(.install(material: request.key)) }
        routes.add(api.keyringUse) { key, _ in try await keyDesk.change(.use(id: key.id, force: key.force == true)) }
        routes.add(api.keyringRemove) { key, _ in
            try await keyDesk.change(.remove(id: key.id, force: key.force == true))
        }
        routes.add(api.keyringExport) { _, _ in try await keyDesk.exportKey() }

        routes.add(api.apps) { _ in try await self.applications() }
        routes.add(api.appsAdd) { request, _ in try await self.change(.add, request) }
        routes.add(api.appsSet) { request, _ in try await self.change(.set, request) }
        routes.add(api.appsRemove) { request, _ in try await self.change(.remove, request) }
        routes.add(api.appsExport) { _, _ in try await self.exportApplications() }
        routes.add(api.credentials) { _ in CredentialDesk(node: self.node).reports }
        routes.add(api.credentialsAdd) { request, _ in try await CredentialDesk(node: self.node).add(request) }
        routes.add(api.credentialsRemove) { request, _ in try await CredentialDesk(node: self.node).revoke(request) }
        routes.add(api.tenants) { try await self.tenants($0.reach, named: $0.query.text("tenant")) }
        routes.add(api.tenantKeys) { request, _ in try await self.keys(request) }
        routes.add(api.tenantWatch) { request, _ in try await self.watch(request) }
    }

    private func write(_ request: ItemRequest) async throws -> NoFields {
        _ = try await run(request)
        return NoFields()
    }
}
