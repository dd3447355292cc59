// Every public declaration of the release 29448e9, as Tests/Released/name-declarations wrote it.
// If this file does not compile, a user's program does not either. Mend the library, and not this file.

import CoreMetrics
import Holdfast
import HoldfastService
import Logging
import ServiceLifecycle

private enum UsesAccessDecision {
    static func use0(it: inout AccessDecision) {
        let _: any Decodable.Type = AccessDecision.self
        let _: any Encodable.Type = AccessDecision.self
        let _: any Equatable.Type = AccessDecision.self
        let _: any Hashable.Type = AccessDecision.self
        let _: any Sendable.Type = AccessDecision.self
        write(&it.isAllowed).isExactly(Bool.self)
        write(&it.reason).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try AccessDecision(from: a0))
        v0.isExactly(AccessDecision.self)
    }
}

private enum UsesAccessRole {
    static func use0(it: inout AccessRole) {
        let _: any Decodable.Type = AccessRole.self
        let _: any Encodable.Type = AccessRole.self
        let _: any Equatable.Type = AccessRole.self
        let _: any Hashable.Type = AccessRole.self
        let _: any Sendable.Type = AccessRole.self
        write(&it.grants).isExactly([AccessRole.Grant].self)
        let v0 = read(it.isBuiltIn)
        v0.isExactly(Bool.self)
        write(&it.name).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try AccessRole(from: a0))
        v0.isExactly(AccessRole.self)
    }

    static func use2(a0: String, a1: [AccessRole.Grant]) {
        let v0 = read(AccessRole(name: a0, grants: a1))
        v0.isExactly(AccessRole.self)
    }
}

private enum UsesAccessRoleDotGrant {
    static func use0(it: inout AccessRole.Grant) {
        let _: any Decodable.Type = AccessRole.Grant.self
        let _: any Encodable.Type = AccessRole.Grant.self
        let _: any Equatable.Type = AccessRole.Grant.self
        let _: any Hashable.Type = AccessRole.Grant.self
        let _: any Sendable.Type = AccessRole.Grant.self
        let v0 = read(AccessRole.Grant.clusterVerbs)
        v0.isExactly([String].self)
        let v1 = read(AccessRole.Grant.keyVerbs)
        v1.isExactly([String].self)
        write(&it.keys).isExactly([String].self)
        let v2 = read(AccessRole.Grant.modelVerbs)
        v2.isExactly([String].self)
        write(&it.models).isExactly([String].self)
        write(&it.verbs).isExactly([String].self)
    }

    static func use1(a0: [String], a1: [String], a2: [String]) {
        let v0 = read(AccessRole.Grant(a0, models: a1, keys: a2))
        v0.isExactly(AccessRole.Grant.self)
        let v1 = read(AccessRole.Grant(a0))
        v1.isExactly(AccessRole.Grant.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try AccessRole.Grant(from: a0))
        v0.isExactly(AccessRole.Grant.self)
    }
}

private enum UsesAnsweringSite {
    static func use0(it: inout AnsweringSite) {
        let _: any Equatable.Type = AnsweringSite.self
        let _: any Sendable.Type = AnsweringSite.self
        switch it {
        case .primary(endpoint: let a0, asked: let a1):
            let v0 = read(a0)
            v0.isExactly(String.self)
            let v1 = read(a1)
            v1.isExactly(String.self)
            _ = AnsweringSite.primary(endpoint: a0, asked: a1)
        case .standby(endpoint: let a0):
            let v2 = read(a0)
            v2.isExactly(String.self)
            _ = AnsweringSite.standby(endpoint: a0)
        case .stopped(endpoint: let a0):
            let v3 = read(a0)
            v3.isExactly(String.self)
            _ = AnsweringSite.stopped(endpoint: a0)
        }
    }
}

private enum UsesAuditEvent {
    static func use0(it: inout AuditEvent) {
        let _: any Decodable.Type = AuditEvent.self
        let _: any Encodable.Type = AuditEvent.self
        let _: any Equatable.Type = AuditEvent.self
        let _: any Hashable.Type = AuditEvent.self
        let _: any Sendable.Type = AuditEvent.self
        write(&it.action).isExactly(String.self)
        write(&it.address).isExactly(String.self)
        write(&it.by).isExactly(String.self)
        write(&it.detail).isExactly(String.self)
        write(&it.kind).isExactly(AuditEvent.Kind.self)
        write(&it.model).isExactly(String?.self)
        write(&it.node).isExactly(UInt64?.self)
        write(&it.revision).isExactly(Revision?.self)
        write(&it.subject).isExactly(String.self)
        write(&it.timeMilliseconds).isExactly(UInt64.self)
        write(&it.tokenID).isExactly(String?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try AuditEvent(from: a0))
        v0.isExactly(AuditEvent.self)
    }
}

private enum UsesAuditEventDotKind {
    static func use0(it: inout AuditEvent.Kind) {
        let _: any CaseIterable.Type = AuditEvent.Kind.self
        let _: any Decodable.Type = AuditEvent.Kind.self
        let _: any Encodable.Type = AuditEvent.Kind.self
        let _: any Equatable.Type = AuditEvent.Kind.self
        let _: any Hashable.Type = AuditEvent.Kind.self
        let _: any RawRepresentable.Type = AuditEvent.Kind.self
        let _: any Sendable.Type = AuditEvent.Kind.self
        _ = AuditEvent.Kind(rawValue: it.rawValue)
        switch it {
        case .change: break
        case .read: break
        case .refusal: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(AuditEvent.Kind(rawValue: a0))
        v0.isExactly(AuditEvent.Kind?.self)
    }
}

private enum UsesAuditFilter {
    static func use0(it: inout AuditFilter) {
        let _: any Decodable.Type = AuditFilter.self
        let _: any Encodable.Type = AuditFilter.self
        let _: any Equatable.Type = AuditFilter.self
        let _: any Hashable.Type = AuditFilter.self
        let _: any Sendable.Type = AuditFilter.self
        write(&it.by).isExactly(String?.self)
        write(&it.kind).isExactly(AuditEvent.Kind?.self)
        write(&it.model).isExactly(String?.self)
        write(&it.sinceMilliseconds).isExactly(UInt64?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try AuditFilter(from: a0))
        v0.isExactly(AuditFilter.self)
    }

    static func use2(a0: UInt64?, a1: String?, a2: String?, a3: AuditEvent.Kind?) {
        let v0 = read(AuditFilter(sinceMilliseconds: a0, by: a1, model: a2, kind: a3))
        v0.isExactly(AuditFilter.self)
        let v1 = read(AuditFilter())
        v1.isExactly(AuditFilter.self)
    }
}

private enum UsesAuditVerification {
    static func use0(it: inout AuditVerification) {
        let _: any Decodable.Type = AuditVerification.self
        let _: any Encodable.Type = AuditVerification.self
        let _: any Equatable.Type = AuditVerification.self
        let _: any Hashable.Type = AuditVerification.self
        let _: any Sendable.Type = AuditVerification.self
        write(&it.checked).isExactly(UInt64.self)
        write(&it.difference).isExactly(String?.self)
        write(&it.differingRevision).isExactly(Revision?.self)
        write(&it.expiredRevision).isExactly(Revision.self)
        let v0 = read(it.isIntact)
        v0.isExactly(Bool.self)
        write(&it.obstacle).isExactly(String?.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.signedMilliseconds).isExactly(UInt64?.self)
        write(&it.signedRevision).isExactly(Revision?.self)
        write(&it.standby).isExactly([String].self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try AuditVerification(from: a0))
        v0.isExactly(AuditVerification.self)
    }
}

private enum UsesBackupCatalog {
    static func use0(it: inout BackupCatalog) {
        let _: any Decodable.Type = BackupCatalog.self
        let _: any Encodable.Type = BackupCatalog.self
        let _: any Sendable.Type = BackupCatalog.self
        write(&it.backups).isExactly([BackupSummary].self)
        write(&it.provenMilliseconds).isExactly([String: UInt64].self)
        write(&it.ranges).isExactly([MomentRange].self)
        write(&it.unreadable).isExactly([String].self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupCatalog(from: a0))
        v0.isExactly(BackupCatalog.self)
    }
}

private enum UsesBackupDetails {
    static func use0(it: inout BackupDetails) {
        let _: any Decodable.Type = BackupDetails.self
        let _: any Encodable.Type = BackupDetails.self
        let _: any Sendable.Type = BackupDetails.self
        write(&it.backup).isExactly(BackupSummary.self)
        write(&it.hasProgram).isExactly(Bool.self)
        write(&it.nodes).isExactly([String: [String: String]].self)
        write(&it.rowBytes).isExactly(UInt64.self)
        write(&it.versions).isExactly([BackupDetails.Version].self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupDetails(from: a0))
        v0.isExactly(BackupDetails.self)
    }
}

private enum UsesBackupDetailsDotVersion {
    static func use0(it: inout BackupDetails.Version) {
        let _: any Decodable.Type = BackupDetails.Version.self
        let _: any Encodable.Type = BackupDetails.Version.self
        let _: any Sendable.Type = BackupDetails.Version.self
        write(&it.aliases).isExactly([String].self)
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.isDeleted).isExactly(Bool.self)
        write(&it.isLeftOut).isExactly(Bool.self)
        write(&it.name).isExactly(String.self)
        write(&it.root).isExactly(String.self)
        write(&it.version).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupDetails.Version(from: a0))
        v0.isExactly(BackupDetails.Version.self)
    }
}

private enum UsesBackupKind {
    static func use0(it: inout BackupKind) {
        let _: any CaseIterable.Type = BackupKind.self
        let _: any Decodable.Type = BackupKind.self
        let _: any Encodable.Type = BackupKind.self
        let _: any Equatable.Type = BackupKind.self
        let _: any Hashable.Type = BackupKind.self
        let _: any RawRepresentable.Type = BackupKind.self
        let _: any Sendable.Type = BackupKind.self
        _ = BackupKind(rawValue: it.rawValue)
        switch it {
        case .differential: break
        case .full: break
        case .incremental: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(BackupKind(rawValue: a0))
        v0.isExactly(BackupKind?.self)
    }
}

private enum UsesBackupLevel {
    static func use0(it: inout BackupLevel) {
        let _: any CaseIterable.Type = BackupLevel.self
        let _: any Comparable.Type = BackupLevel.self
        let _: any Decodable.Type = BackupLevel.self
        let _: any Encodable.Type = BackupLevel.self
        let _: any Equatable.Type = BackupLevel.self
        let _: any Hashable.Type = BackupLevel.self
        let _: any RawRepresentable.Type = BackupLevel.self
        let _: any Sendable.Type = BackupLevel.self
        _ = BackupLevel(rawValue: it.rawValue)
        switch it {
        case .all: break
        case .drill: break
        case .existence: break
        case .metadata: break
        case .sample: break
        }
    }

    static func use1(a0: BackupLevel, a1: BackupLevel) {
        let v0 = read(a0 < a1)
        v0.isExactly(Bool.self)
    }

    static func use2(a0: String) {
        let v0 = read(BackupLevel(rawValue: a0))
        v0.isExactly(BackupLevel?.self)
    }
}

private enum UsesBackupLocation {
    static func use0(it: inout BackupLocation) {
        let _: any Decodable.Type = BackupLocation.self
        let _: any Encodable.Type = BackupLocation.self
        let _: any Sendable.Type = BackupLocation.self
        write(&it.credentials).isExactly(BackupLocation.Credentials?.self)
        write(&it.key).isExactly(String?.self)
        write(&it.url).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupLocation(from: a0))
        v0.isExactly(BackupLocation.self)
    }

    static func use2(a0: String, a1: String?, a2: BackupLocation.Credentials?) {
        let v0 = read(BackupLocation(url: a0, key: a1, credentials: a2))
        v0.isExactly(BackupLocation.self)
        let v1 = read(BackupLocation(url: a0, key: a1))
        v1.isExactly(BackupLocation.self)
    }

    static func use3() {
        let v0 = read(BackupLocation.newKey())
        v0.isExactly(String.self)
    }
}

private enum UsesBackupLocationDotCredentials {
    static func use0(it: inout BackupLocation.Credentials) {
        let _: any Decodable.Type = BackupLocation.Credentials.self
        let _: any Encodable.Type = BackupLocation.Credentials.self
        let _: any Sendable.Type = BackupLocation.Credentials.self
        write(&it.accessKey).isExactly(String.self)
        write(&it.secretKey).isExactly(String.self)
        write(&it.sessionToken).isExactly(String?.self)
    }

    static func use1(a0: String, a1: String, a2: String?) {
        let v0 = read(BackupLocation.Credentials(accessKey: a0, secretKey: a1, sessionToken: a2))
        v0.isExactly(BackupLocation.Credentials.self)
        let v1 = read(BackupLocation.Credentials(accessKey: a0, secretKey: a1))
        v1.isExactly(BackupLocation.Credentials.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try BackupLocation.Credentials(from: a0))
        v0.isExactly(BackupLocation.Credentials.self)
    }
}

private enum UsesBackupOptions {
    static func use0(it: inout BackupOptions) {
        let _: any Decodable.Type = BackupOptions.self
        let _: any Encodable.Type = BackupOptions.self
        let _: any Sendable.Type = BackupOptions.self
        write(&it.bytesPerSecond).isExactly(UInt64.self)
        write(&it.exclude).isExactly([String].self)
        write(&it.kind).isExactly(BackupKind.self)
        write(&it.program).isExactly(String?.self)
    }

    static func use1() {
        let v0 = read(BackupOptions())
        v0.isExactly(BackupOptions.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try BackupOptions(from: a0))
        v0.isExactly(BackupOptions.self)
    }
}

private enum UsesBackupProgress {
    static func use0(it: inout BackupProgress) {
        let _: any Decodable.Type = BackupProgress.self
        let _: any Encodable.Type = BackupProgress.self
        let _: any Equatable.Type = BackupProgress.self
        let _: any Hashable.Type = BackupProgress.self
        let _: any Sendable.Type = BackupProgress.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.doneObjects).isExactly(Int.self)
        write(&it.isWaiting).isExactly(Bool.self)
        write(&it.objects).isExactly(Int.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupProgress(from: a0))
        v0.isExactly(BackupProgress.self)
    }
}

private enum UsesBackupRepository {
    static func use0(it: inout BackupRepository) {
        let _: any Decodable.Type = BackupRepository.self
        let _: any Encodable.Type = BackupRepository.self
        let _: any Sendable.Type = BackupRepository.self
        write(&it.addedMilliseconds).isExactly(UInt64.self)
        write(&it.deletes).isExactly(Bool.self)
        write(&it.isOwn).isExactly(Bool.self)
        write(&it.name).isExactly(String.self)
        write(&it.schedule).isExactly(BackupSchedule.self)
        write(&it.standing).isExactly(BackupRepository.Standing.self)
        write(&it.url).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupRepository(from: a0))
        v0.isExactly(BackupRepository.self)
    }
}

private enum UsesBackupRepositoryDotStanding {
    static func use0(it: inout BackupRepository.Standing) {
        let _: any Decodable.Type = BackupRepository.Standing.self
        let _: any Encodable.Type = BackupRepository.Standing.self
        let _: any Equatable.Type = BackupRepository.Standing.self
        let _: any Hashable.Type = BackupRepository.Standing.self
        let _: any Sendable.Type = BackupRepository.Standing.self
        write(&it.bytes).isExactly(UInt64?.self)
        write(&it.damaged).isExactly(Int.self)
        write(&it.drillMilliseconds).isExactly(UInt64?.self)
        write(&it.drillsFailed).isExactly(Int.self)
        write(&it.drillsPassed).isExactly(Int.self)
        write(&it.durationMilliseconds).isExactly(UInt64?.self)
        write(&it.failures).isExactly([String: String].self)
        write(&it.hasDamagedArchive).isExactly(Bool.self)
        write(&it.hasGap).isExactly(Bool.self)
        write(&it.modelsRestorableMilliseconds).isExactly(UInt64?.self)
        write(&it.newest).isExactly(String?.self)
        write(&it.newestMilliseconds).isExactly(UInt64?.self)
        write(&it.provenMilliseconds).isExactly([String: UInt64].self)
        write(&it.restorableMilliseconds).isExactly(UInt64?.self)
        write(&it.vanished).isExactly(String?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupRepository.Standing(from: a0))
        v0.isExactly(BackupRepository.Standing.self)
    }
}

private enum UsesBackupSchedule {
    static func use0(it: inout BackupSchedule) {
        let _: any Decodable.Type = BackupSchedule.self
        let _: any Encodable.Type = BackupSchedule.self
        let _: any Equatable.Type = BackupSchedule.self
        let _: any Hashable.Type = BackupSchedule.self
        let _: any Sendable.Type = BackupSchedule.self
        write(&it.archiveSeconds).isExactly(UInt64.self)
        write(&it.bytesPerSecond).isExactly(UInt64.self)
        write(&it.drillSeconds).isExactly(UInt64.self)
        write(&it.everySeconds).isExactly(UInt64.self)
        write(&it.exclude).isExactly([String].self)
        write(&it.fullEverySeconds).isExactly(UInt64.self)
        write(&it.isPaused).isExactly(Bool.self)
        write(&it.keepDaily).isExactly(Int.self)
        write(&it.keepMomentsSeconds).isExactly(UInt64.self)
        write(&it.keepMonthly).isExactly(Int.self)
        write(&it.keepWeekly).isExactly(Int.self)
        write(&it.sampleBytes).isExactly(UInt64.self)
        write(&it.verifySeconds).isExactly(UInt64.self)
    }

    static func use1() {
        let v0 = read(BackupSchedule())
        v0.isExactly(BackupSchedule.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try BackupSchedule(from: a0))
        v0.isExactly(BackupSchedule.self)
    }
}

private enum UsesBackupSetup {
    static func use0(it: inout BackupSetup) {
        let _: any Decodable.Type = BackupSetup.self
        let _: any Encodable.Type = BackupSetup.self
        let _: any Sendable.Type = BackupSetup.self
        write(&it.findings).isExactly([String].self)
        write(&it.hasSentKey).isExactly(Bool.self)
        write(&it.repository).isExactly(BackupRepository.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupSetup(from: a0))
        v0.isExactly(BackupSetup.self)
    }
}

private enum UsesBackupSummary {
    static func use0(it: inout BackupSummary) {
        let _: any Decodable.Type = BackupSummary.self
        let _: any Encodable.Type = BackupSummary.self
        let _: any Equatable.Type = BackupSummary.self
        let _: any Hashable.Type = BackupSummary.self
        let _: any Sendable.Type = BackupSummary.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.cluster).isExactly(String.self)
        write(&it.clusterID).isExactly(String.self)
        write(&it.damage).isExactly(String?.self)
        write(&it.exclude).isExactly([String].self)
        write(&it.hash).isExactly(String.self)
        write(&it.id).isExactly(String.self)
        write(&it.kind).isExactly(BackupKind.self)
        write(&it.milliseconds).isExactly(UInt64.self)
        write(&it.proven).isExactly(BackupLevel?.self)
        write(&it.release).isExactly(String.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.sentBytes).isExactly(UInt64.self)
        write(&it.timeMilliseconds).isExactly(UInt64.self)
        write(&it.versions).isExactly(Int.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupSummary(from: a0))
        v0.isExactly(BackupSummary.self)
    }
}

private enum UsesBackupVerdict {
    static func use0(it: inout BackupVerdict) {
        let _: any Decodable.Type = BackupVerdict.self
        let _: any Encodable.Type = BackupVerdict.self
        let _: any Sendable.Type = BackupVerdict.self
        write(&it.failed).isExactly([String: String].self)
        write(&it.hasDamagedArchive).isExactly(Bool.self)
        let v0 = read(it.hasPassed)
        v0.isExactly(Bool.self)
        write(&it.level).isExactly(BackupLevel.self)
        write(&it.loadedModel).isExactly(String?.self)
        write(&it.milliseconds).isExactly(UInt64.self)
        write(&it.passed).isExactly([String].self)
        write(&it.readBytes).isExactly(UInt64.self)
        write(&it.unrecorded).isExactly(String?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try BackupVerdict(from: a0))
        v0.isExactly(BackupVerdict.self)
    }
}

private enum UsesBackups {
    static func use0(it: inout Backups) {
        let _: any Sendable.Type = Backups.self
        Exactly<Backups.Progress>().isExactly((@Sendable (BackupProgress) -> Void).self)
    }

    static func use1(it: Backups) async throws(HoldfastError) {
        let v0 = read(try await it.catalog())
        v0.isExactly(BackupCatalog.self)
    }

    static func use2(it: Backups) async {
        await it.close()
    }

    static func use3(a0: BackupLocation) async throws(HoldfastError) {
        let v0 = read(try await Backups.create(at: a0))
        v0.isExactly([String].self)
    }

    static func use4(it: Backups, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.details(of: a0))
        v0.isExactly(BackupDetails.self)
    }

    static func use5(it: Backups, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.forget(a0))
        v0.isExactly(UInt64.self)
    }

    static func use6(a0: BackupLocation) async throws(HoldfastError) {
        let v0 = read(try await Backups(opening: a0))
        v0.isExactly(Backups.self)
    }

    static func use7() {
        Backups.removeTemporaryFiles()
    }

    static func use8(it: Backups, a0: RestorePoint, a1: String, a2: RestoreOptions, a3: Backups.Progress?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.restore(a0, into: a1, a2, progress: a3))
        v0.isExactly(RestoreResult.self)
        let v1 = read(try await it.restore(into: a1, a2))
        v1.isExactly(RestoreResult.self)
    }

    static func use9(it: Backups, a0: BackupLevel, a1: String?, a2: Backups.Progress?) async throws(HoldfastError) {
        let v0 = read(try await it.verify(a0, of: a1, progress: a2))
        v0.isExactly(BackupVerdict.self)
        let v1 = read(try await it.verify(a0))
        v1.isExactly(BackupVerdict.self)
    }
}

private enum UsesChange {
    static func use0(it: inout Change) {
        let _: any Equatable.Type = Change.self
        let _: any Hashable.Type = Change.self
        let _: any Sendable.Type = Change.self
        write(&it.keyValue).isExactly(KeyValue.self)
        write(&it.kind).isExactly(Change.Kind.self)
        write(&it.timeMilliseconds).isExactly(UInt64.self)
    }

    static func use1(a0: Change.Kind, a1: KeyValue, a2: UInt64) {
        let v0 = read(Change(kind: a0, keyValue: a1, timeMilliseconds: a2))
        v0.isExactly(Change.self)
        let v1 = read(Change(kind: a0, keyValue: a1))
        v1.isExactly(Change.self)
    }
}

private enum UsesChangeDotKind {
    static func use0(it: inout Change.Kind) {
        let _: any Equatable.Type = Change.Kind.self
        let _: any Hashable.Type = Change.Kind.self
        let _: any RawRepresentable.Type = Change.Kind.self
        let _: any Sendable.Type = Change.Kind.self
        _ = Change.Kind(rawValue: it.rawValue)
        switch it {
        case .delete: break
        case .put: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(Change.Kind(rawValue: a0))
        v0.isExactly(Change.Kind?.self)
    }
}

private enum UsesChangeSequence {
    static func use0(it: inout ChangeSequence) {
        let _: any AsyncSequence.Type = ChangeSequence.self
        let _: any Sendable.Type = ChangeSequence.self
    }

    static func use1(it: ChangeSequence) {
        let v0 = read(it.makeAsyncIterator())
        v0.isExactly(ChangeSequence.AsyncIterator.self)
    }
}

private enum UsesChangeSequenceDotAsyncIterator {
    static func use0(it: inout ChangeSequence.AsyncIterator) {
        let _: any AsyncIteratorProtocol.Type = ChangeSequence.AsyncIterator.self
    }

    static func use1(it: inout ChangeSequence.AsyncIterator) async throws {
        let v0 = read(try await it.next())
        v0.isExactly(Change?.self)
    }
}

private enum UsesClusterMembers {
    static func use0(it: inout ClusterMembers) {
        let _: any Equatable.Type = ClusterMembers.self
        let _: any Hashable.Type = ClusterMembers.self
        let _: any Sendable.Type = ClusterMembers.self
        write(&it.isChanging).isExactly(Bool.self)
        write(&it.members).isExactly([ClusterMembers.Member].self)
        write(&it.nextID).isExactly(UInt64.self)
        write(&it.removed).isExactly([UInt64].self)
    }

    static func use1(a0: [ClusterMembers.Member], a1: [UInt64], a2: UInt64, a3: Bool) {
        let v0 = read(ClusterMembers(members: a0, removed: a1, nextID: a2, isChanging: a3))
        v0.isExactly(ClusterMembers.self)
    }
}

private enum UsesClusterMembersDotMember {
    static func use0(it: inout ClusterMembers.Member) {
        let _: any Equatable.Type = ClusterMembers.Member.self
        let _: any Hashable.Type = ClusterMembers.Member.self
        let _: any Sendable.Type = ClusterMembers.Member.self
        write(&it.endpoint).isExactly(String.self)
        write(&it.id).isExactly(UInt64.self)
        write(&it.role).isExactly(ClusterMembers.Member.Role.self)
    }

    static func use1(a0: UInt64, a1: String, a2: ClusterMembers.Member.Role) {
        let v0 = read(ClusterMembers.Member(id: a0, endpoint: a1, role: a2))
        v0.isExactly(ClusterMembers.Member.self)
    }
}

private enum UsesClusterMembersDotMemberDotRole {
    static func use0(it: inout ClusterMembers.Member.Role) {
        let _: any Equatable.Type = ClusterMembers.Member.Role.self
        let _: any Hashable.Type = ClusterMembers.Member.Role.self
        let _: any RawRepresentable.Type = ClusterMembers.Member.Role.self
        let _: any Sendable.Type = ClusterMembers.Member.Role.self
        _ = ClusterMembers.Member.Role(rawValue: it.rawValue)
        switch it {
        case .learner: break
        case .leaving: break
        case .voter: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(ClusterMembers.Member.Role(rawValue: a0))
        v0.isExactly(ClusterMembers.Member.Role?.self)
    }
}

private enum UsesClusterStatus {
    static func use0(it: inout ClusterStatus) {
        let _: any Decodable.Type = ClusterStatus.self
        let _: any Encodable.Type = ClusterStatus.self
        let _: any Equatable.Type = ClusterStatus.self
        let _: any Hashable.Type = ClusterStatus.self
        let _: any Sendable.Type = ClusterStatus.self
        write(&it.cluster).isExactly(String.self)
        write(&it.conditions).isExactly([Condition].self)
        write(&it.featureVersion).isExactly(UInt32.self)
        write(&it.leader).isExactly(UInt64?.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.nodes).isExactly([ClusterStatus.Node].self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.term).isExactly(UInt64.self)
    }

    static func use1(a0: String, a1: String, a2: UInt64, a3: UInt64?, a4: Revision, a5: [ClusterStatus.Node]) {
        let v0 = read(ClusterStatus(cluster: a0, lineage: a1, term: a2, leader: a3, revision: a4, nodes: a5))
        v0.isExactly(ClusterStatus.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try ClusterStatus(from: a0))
        v0.isExactly(ClusterStatus.self)
    }
}

private enum UsesClusterStatusDotNode {
    static func use0(it: inout ClusterStatus.Node) {
        let _: any Decodable.Type = ClusterStatus.Node.self
        let _: any Encodable.Type = ClusterStatus.Node.self
        let _: any Equatable.Type = ClusterStatus.Node.self
        let _: any Hashable.Type = ClusterStatus.Node.self
        let _: any Sendable.Type = ClusterStatus.Node.self
        write(&it.applied).isExactly(UInt64.self)
        write(&it.certificateDaysLeft).isExactly(Int?.self)
        write(&it.commit).isExactly(UInt64.self)
        write(&it.complete).isExactly(Bool.self)
        write(&it.completeRevision).isExactly(Revision.self)
        write(&it.endpoint).isExactly(String.self)
        write(&it.featureVersion).isExactly(UInt32.self)
        write(&it.feedHash).isExactly(String.self)
        write(&it.freeBytes).isExactly(UInt64.self)
        write(&it.full).isExactly(Bool.self)
        write(&it.id).isExactly(UInt64.self)
        write(&it.missingBytes).isExactly(UInt64.self)
        write(&it.protocolVersion).isExactly(UInt8.self)
        write(&it.quarantined).isExactly(Bool.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.role).isExactly(ClusterStatus.Node.Role.self)
        write(&it.roomBytes).isExactly(UInt64?.self)
        write(&it.usedBytes).isExactly(UInt64?.self)
        write(&it.voteWithheld).isExactly(Bool.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ClusterStatus.Node(from: a0))
        v0.isExactly(ClusterStatus.Node.self)
    }

    static func use2(
        a0: UInt64, a1: String, a2: ClusterStatus.Node.Role, a3: UInt64, a4: UInt64, a5: Revision, a6: Revision,
        a7: Bool, a8: UInt64, a9: Bool, a10: String, a11: Bool, a12: UInt64
    ) {
        let v0 = read(
            ClusterStatus.Node(
                id: a0, endpoint: a1, role: a2, applied: a3, commit: a4, revision: a5, completeRevision: a6,
                complete: a7, missingBytes: a8, quarantined: a9, feedHash: a10, full: a11, freeBytes: a12))
        v0.isExactly(ClusterStatus.Node.self)
        let v1 = read(ClusterStatus.Node(id: a0, endpoint: a1, role: a2))
        v1.isExactly(ClusterStatus.Node.self)
    }
}

private enum UsesClusterStatusDotNodeDotRole {
    static func use0(it: inout ClusterStatus.Node.Role) {
        let _: any Decodable.Type = ClusterStatus.Node.Role.self
        let _: any Encodable.Type = ClusterStatus.Node.Role.self
        let _: any Equatable.Type = ClusterStatus.Node.Role.self
        let _: any Hashable.Type = ClusterStatus.Node.Role.self
        let _: any RawRepresentable.Type = ClusterStatus.Node.Role.self
        let _: any Sendable.Type = ClusterStatus.Node.Role.self
        _ = ClusterStatus.Node.Role(rawValue: it.rawValue)
        switch it {
        case .candidate: break
        case .follower: break
        case .leader: break
        case .learner: break
        case .unreachable: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(ClusterStatus.Node.Role(rawValue: a0))
        v0.isExactly(ClusterStatus.Node.Role?.self)
    }
}

private enum UsesCondition {
    static func use0(it: inout Condition) {
        let _: any Decodable.Type = Condition.self
        let _: any Encodable.Type = Condition.self
        let _: any Equatable.Type = Condition.self
        let _: any Hashable.Type = Condition.self
        let _: any Sendable.Type = Condition.self
        write(&it.command).isExactly(String?.self)
        write(&it.id).isExactly(String.self)
        write(&it.node).isExactly(UInt64?.self)
        write(&it.severity).isExactly(Condition.Severity.self)
        write(&it.since).isExactly(UInt64.self)
        write(&it.text).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try Condition(from: a0))
        v0.isExactly(Condition.self)
    }

    static func use2(a0: String, a1: Condition.Severity, a2: UInt64?, a3: UInt64, a4: String, a5: String?) {
        let v0 = read(Condition(id: a0, severity: a1, node: a2, since: a3, text: a4, command: a5))
        v0.isExactly(Condition.self)
        let v1 = read(Condition(id: a0, severity: a1, text: a4))
        v1.isExactly(Condition.self)
    }
}

private enum UsesConditionDotSeverity {
    static func use0(it: inout Condition.Severity) {
        let _: any CaseIterable.Type = Condition.Severity.self
        let _: any Decodable.Type = Condition.Severity.self
        let _: any Encodable.Type = Condition.Severity.self
        let _: any Equatable.Type = Condition.Severity.self
        let _: any Hashable.Type = Condition.Severity.self
        let _: any RawRepresentable.Type = Condition.Severity.self
        let _: any Sendable.Type = Condition.Severity.self
        _ = Condition.Severity(rawValue: it.rawValue)
        switch it {
        case .critical: break
        case .info: break
        case .warning: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(Condition.Severity(rawValue: a0))
        v0.isExactly(Condition.Severity?.self)
    }
}

private enum UsesDelay {
    static func use0(it: inout Delay) {
        let _: any Equatable.Type = Delay.self
        let _: any Hashable.Type = Delay.self
        let _: any Sendable.Type = Delay.self
        write(&it.milliseconds).isExactly(Int.self)
        write(&it.reason).isExactly(String?.self)
    }
}

private enum UsesDiskEncryption {
    static func use0(it: inout DiskEncryption) {
    }

    static func use1(a0: String, a1: [UInt8], a2: [UInt8]) throws(HoldfastError) {
        try DiskEncryption.changeSecret(of: a0, from: a1, to: a2)
    }

    static func use2(a0: String) {
        let v0 = read(DiskEncryption.isEncrypted(a0))
        v0.isExactly(Bool.self)
    }

    static func use3(a0: String, a1: Bool, a2: (Bool) throws -> [UInt8]) throws {
        try DiskEncryption.unlock(a0, encrypting: a1, secret: a2)
        try DiskEncryption.unlock(a0, secret: a2)
    }
}

private enum UsesExtractOptions {
    static func use0(it: inout ExtractOptions) {
        let _: any Sendable.Type = ExtractOptions.self
        write(&it.isDryRun).isExactly(Bool.self)
        write(&it.isIfAbsent).isExactly(Bool.self)
        write(&it.newName).isExactly(String?.self)
    }

    static func use1() {
        let v0 = read(ExtractOptions())
        v0.isExactly(ExtractOptions.self)
    }
}

private enum UsesExtractResult {
    static func use0(it: inout ExtractResult) {
        let _: any Decodable.Type = ExtractResult.self
        let _: any Encodable.Type = ExtractResult.self
        let _: any Sendable.Type = ExtractResult.self
        write(&it.added).isExactly(Int.self)
        write(&it.aliases).isExactly([String].self)
        write(&it.backup).isExactly(String.self)
        write(&it.keys).isExactly([String].self)
        write(&it.replaced).isExactly(Int.self)
        write(&it.source).isExactly(String?.self)
        write(&it.target).isExactly(String?.self)
        write(&it.unchanged).isExactly(Int.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ExtractResult(from: a0))
        v0.isExactly(ExtractResult.self)
    }
}

private enum UsesFileContent {
    static func use0(it: inout FileContent) {
        let _: any CustomStringConvertible.Type = FileContent.self
        let _: any Equatable.Type = FileContent.self
        let _: any Hashable.Type = FileContent.self
        let _: any RawRepresentable.Type = FileContent.self
        let _: any Sendable.Type = FileContent.self
        _ = FileContent(rawValue: it.rawValue)
        let v0 = read(it.description)
        v0.isExactly(String.self)
        let v1 = read(it.runsCode)
        v1.isExactly(Bool.self)
        switch it {
        case .archive: break
        case .gguf: break
        case .json: break
        case .keras: break
        case .notJSON: break
        case .pickle: break
        case .program: break
        case .python: break
        case .remoteCode: break
        case .safetensors: break
        case .script: break
        case .template: break
        case .unchecked: break
        case .unknown: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(FileContent(rawValue: a0))
        v0.isExactly(FileContent?.self)
    }
}

private enum UsesFoundingSecret {
    static func use0(it: inout FoundingSecret) {
        let _: any CustomReflectable.Type = FoundingSecret.self
        let _: any CustomStringConvertible.Type = FoundingSecret.self
        let _: any Sendable.Type = FoundingSecret.self
        let v0 = read(it.administratorToken)
        v0.isExactly(Token.self)
        let v1 = read(it.customMirror)
        v1.isExactly(Mirror.self)
        let v2 = read(it.description)
        v2.isExactly(String.self)
        let v3 = read(it.text)
        v3.isExactly(String.self)
    }

    static func use1() {
        let v0 = read(FoundingSecret())
        v0.isExactly(FoundingSecret.self)
    }

    static func use2(a0: String) throws(HoldfastError) {
        let v0 = read(try FoundingSecret(a0))
        v0.isExactly(FoundingSecret.self)
    }
}

private enum UsesHoldfast {
    static func use0() {
        Exactly<Revision>().isExactly(UInt64.self)
    }
}

private enum UsesHoldfastError {
    static func use0(it: inout HoldfastError) {
        let _: any CustomStringConvertible.Type = HoldfastError.self
        let _: any Equatable.Type = HoldfastError.self
        let _: any Error.Type = HoldfastError.self
        let _: any Sendable.Type = HoldfastError.self
        write(&it.code).isExactly(HoldfastError.Code.self)
        let v0 = read(it.description)
        v0.isExactly(String.self)
        write(&it.details).isExactly([String: String].self)
        write(&it.message).isExactly(String.self)
    }

    static func use1(a0: HoldfastError.Code, a1: String, a2: [String: String]) {
        let v0 = read(HoldfastError(a0, a1, details: a2))
        v0.isExactly(HoldfastError.self)
        let v1 = read(HoldfastError(a0, a1))
        v1.isExactly(HoldfastError.self)
    }
}

private enum UsesHoldfastErrorDotCode {
    static func use0(it: inout HoldfastError.Code) {
        let _: any CaseIterable.Type = HoldfastError.Code.self
        let _: any Equatable.Type = HoldfastError.Code.self
        let _: any Hashable.Type = HoldfastError.Code.self
        let _: any RawRepresentable.Type = HoldfastError.Code.self
        let _: any Sendable.Type = HoldfastError.Code.self
        _ = HoldfastError.Code(rawValue: it.rawValue)
        switch it {
        case .alreadyExists: break
        case .compacted: break
        case .corrupted: break
        case .deadlineExceeded: break
        case .fenced: break
        case .incompatible: break
        case .invalidArgument: break
        case .notFound: break
        case .notLeader: break
        case .outcomeUnknown: break
        case .overloaded: break
        case .permissionDenied: break
        case .preconditionFailed: break
        case .reseedRequired: break
        case .resourceExhausted: break
        case .sessionExpired: break
        case .unauthenticated: break
        case .unavailable: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(HoldfastError.Code(rawValue: a0))
        v0.isExactly(HoldfastError.Code?.self)
    }
}

private enum UsesHoldfastNode {
    static func use0(it: inout HoldfastNode) {
        let _: any Sendable.Type = HoldfastNode.self
        let v0 = read(it.endpoint)
        v0.isExactly(String?.self)
        let v1 = read(it.id)
        v1.isExactly(UInt64?.self)
        let v2 = read(it.invitation)
        v2.isExactly(String?.self)
        let v3 = read(it.store)
        v3.isExactly(Store.self)
    }

    static func use1(it: HoldfastNode) async {
        let v0 = read(await it.failure())
        v0.isExactly(HoldfastError?.self)
    }

    static func use2(a0: String, a1: UInt64, a2: String, a3: [UInt64: String], a4: FoundingSecret?)
        throws(HoldfastError)
    {
        let v0 = read(try HoldfastNode.format(directory: a0, id: a1, cluster: a2, members: a3, secret: a4))
        v0.isExactly(String.self)
        let v1 = read(try HoldfastNode.format(directory: a0, id: a1, cluster: a2, members: a3))
        v1.isExactly(String.self)
    }

    static func use3(a0: String, a1: UInt64?, a2: [String], a3: [Token], a4: String?, a5: Int, a6: Logger)
        async throws(HoldfastError)
    {
        let v0 = read(
            try await HoldfastNode.format(
                directory: a0, id: a1, joining: a2, tokens: a3, listen: a4, timeoutMilliseconds: a5, logger: a6))
        v0.isExactly(UInt64.self)
        let v1 = read(try await HoldfastNode.format(directory: a0, joining: a2, logger: a6))
        v1.isExactly(UInt64.self)
        try await HoldfastNode.format(
            directory: a0, id: a1, joining: a2, tokens: a3, listen: a4, timeoutMilliseconds: a5, logger: a6)
    }

    static func use4(a0: NodeConfiguration, a1: Logger, a2: (any MetricsFactory)?) throws(HoldfastError) {
        let v0 = read(try HoldfastNode(a0, logger: a1, metrics: a2))
        v0.isExactly(HoldfastNode.self)
        let v1 = read(try HoldfastNode(a0, logger: a1))
        v1.isExactly(HoldfastNode.self)
    }

    static func use5(a0: String) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.inspectSnapshot(at: a0))
        v0.isExactly(SnapshotSummary.self)
    }

    static func use6(it: HoldfastNode) async {
        await it.ready()
    }

    static func use7(a0: String, a1: String?, a2: Logger) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.recover(directory: a0, listen: a1, logger: a2))
        v0.isExactly(RecoveredCluster.self)
        let v1 = read(try await HoldfastNode.recover(directory: a0, logger: a2))
        v1.isExactly(RecoveredCluster.self)
    }

    static func use8(a0: String, a1: String, a2: UInt64, a3: String, a4: String?) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.restoreSnapshot(at: a0, directory: a1, id: a2, endpoint: a3, cluster: a4))
        v0.isExactly(SnapshotSummary.self)
        let v1 = read(try await HoldfastNode.restoreSnapshot(at: a0, directory: a1, id: a2, endpoint: a3))
        v1.isExactly(SnapshotSummary.self)
    }

    static func use9(it: HoldfastNode) async throws(HoldfastError) {
        try await it.run()
    }

    static func use10(it: HoldfastNode) async throws(HoldfastError) {
        try await it.start()
    }

    static func use11(it: HoldfastNode) async {
        await it.stop()
    }

    static func use12(a0: String, a1: Logger) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.survey(directory: a0, logger: a1))
        v0.isExactly(SurvivorReport.self)
    }
}

private enum UsesKey {
    static func use0(it: inout Key) {
        let _: any CustomStringConvertible.Type = Key.self
        let _: any Equatable.Type = Key.self
        let _: any ExpressibleByExtendedGraphemeClusterLiteral.Type = Key.self
        let _: any ExpressibleByStringLiteral.Type = Key.self
        let _: any ExpressibleByUnicodeScalarLiteral.Type = Key.self
        let _: any Hashable.Type = Key.self
        let _: any Sendable.Type = Key.self
        write(&it.bytes).isExactly([UInt8].self)
        let v0 = read(it.description)
        v0.isExactly(String.self)
    }

    static func use1(a0: String) {
        let v0 = read(Key(a0))
        v0.isExactly(Key.self)
    }

    static func use2(a0: [UInt8]) {
        let v0 = read(Key(a0))
        v0.isExactly(Key.self)
    }

    static func use3(a0: String) {
        let v0 = read(Key(stringLiteral: a0))
        v0.isExactly(Key.self)
    }
}

private enum UsesKeyHistory {
    static func use0(it: inout KeyHistory) {
        let _: any Equatable.Type = KeyHistory.self
        let _: any Hashable.Type = KeyHistory.self
        let _: any Sendable.Type = KeyHistory.self
        write(&it.changes).isExactly([Change].self)
        write(&it.more).isExactly(Bool.self)
        write(&it.wholeFrom).isExactly(Revision.self)
    }

    static func use1(a0: [Change], a1: Revision, a2: Bool) {
        let v0 = read(KeyHistory(changes: a0, wholeFrom: a1, more: a2))
        v0.isExactly(KeyHistory.self)
    }
}

private enum UsesKeyList {
    static func use0(it: inout KeyList) {
        let _: any Equatable.Type = KeyList.self
        let _: any Hashable.Type = KeyList.self
        let _: any Sendable.Type = KeyList.self
        write(&it.keys).isExactly([KeyValue].self)
        write(&it.more).isExactly(Bool.self)
        write(&it.revision).isExactly(Revision.self)
    }

    static func use1(a0: [KeyValue], a1: Bool, a2: Revision) {
        let v0 = read(KeyList(keys: a0, more: a1, revision: a2))
        v0.isExactly(KeyList.self)
    }
}

private enum UsesKeyOrder {
    static func use0(it: inout KeyOrder) {
        let _: any Equatable.Type = KeyOrder.self
        let _: any Hashable.Type = KeyOrder.self
        let _: any Sendable.Type = KeyOrder.self
        switch it {
        case .ascending: break
        case .descending: break
        }
    }
}

private enum UsesKeyScope {
    static func use0(it: inout KeyScope) {
        let _: any Equatable.Type = KeyScope.self
        let _: any Hashable.Type = KeyScope.self
        let _: any Sendable.Type = KeyScope.self
        switch it {
        case .from(let a0):
            let v0 = read(a0)
            v0.isExactly(Key.self)
            _ = KeyScope.from(a0)
        case .key(let a0):
            let v1 = read(a0)
            v1.isExactly(Key.self)
            _ = KeyScope.key(a0)
        case .prefix(let a0):
            let v2 = read(a0)
            v2.isExactly(Key.self)
            _ = KeyScope.prefix(a0)
        case .range(from: let a0, below: let a1):
            let v3 = read(a0)
            v3.isExactly(Key.self)
            let v4 = read(a1)
            v4.isExactly(Key.self)
            _ = KeyScope.range(from: a0, below: a1)
        }
    }

    static func use1(it: KeyScope, a0: Key) {
        let v0 = read(it.contains(a0))
        v0.isExactly(Bool.self)
    }
}

private enum UsesKeyValue {
    static func use0(it: inout KeyValue) {
        let _: any Equatable.Type = KeyValue.self
        let _: any Hashable.Type = KeyValue.self
        let _: any Sendable.Type = KeyValue.self
        write(&it.createRevision).isExactly(Revision.self)
        write(&it.key).isExactly(Key.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.value).isExactly([UInt8].self)
        write(&it.version).isExactly(UInt64.self)
    }

    static func use1(a0: Key, a1: [UInt8], a2: Revision, a3: Revision, a4: UInt64) {
        let v0 = read(KeyValue(key: a0, value: a1, revision: a2, createRevision: a3, version: a4))
        v0.isExactly(KeyValue.self)
    }
}

private enum UsesLinkPace {
    static func use0(it: inout LinkPace) {
        let _: any Decodable.Type = LinkPace.self
        let _: any Encodable.Type = LinkPace.self
        let _: any Equatable.Type = LinkPace.self
        let _: any Sendable.Type = LinkPace.self
        write(&it.bytesPerSecond).isExactly(UInt64?.self)
        let v0 = read(it.isPaused)
        v0.isExactly(Bool.self)
        write(&it.windows).isExactly([LinkPace.Window].self)
    }

    static func use1(a0: UInt64?, a1: [LinkPace.Window]) {
        let v0 = read(LinkPace(bytesPerSecond: a0, windows: a1))
        v0.isExactly(LinkPace.self)
        let v1 = read(LinkPace())
        v1.isExactly(LinkPace.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try LinkPace(from: a0))
        v0.isExactly(LinkPace.self)
    }
}

private enum UsesLinkPaceDotWindow {
    static func use0(it: inout LinkPace.Window) {
        let _: any Decodable.Type = LinkPace.Window.self
        let _: any Encodable.Type = LinkPace.Window.self
        let _: any Equatable.Type = LinkPace.Window.self
        let _: any Sendable.Type = LinkPace.Window.self
        write(&it.belowMinute).isExactly(Int.self)
        write(&it.bytesPerSecond).isExactly(UInt64?.self)
        write(&it.fromMinute).isExactly(Int.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try LinkPace.Window(from: a0))
        v0.isExactly(LinkPace.Window.self)
    }

    static func use2(a0: Int, a1: Int, a2: UInt64?) {
        let v0 = read(LinkPace.Window(fromMinute: a0, belowMinute: a1, bytesPerSecond: a2))
        v0.isExactly(LinkPace.Window.self)
    }
}

private enum UsesLogin {
    static func use0(it: inout Login) {
        let _: any Equatable.Type = Login.self
        let _: any Hashable.Type = Login.self
        let _: any Sendable.Type = Login.self
        let v0 = read(it.allEndpoints)
        v0.isExactly([String].self)
        write(&it.endpoints).isExactly([String].self)
        write(&it.members).isExactly([String].self)
        write(&it.name).isExactly(String.self)
        write(&it.token).isExactly(Token.self)
    }

    static func use1(a0: String, a1: [String], a2: [String], a3: Token) {
        let v0 = read(Login(name: a0, endpoints: a1, members: a2, token: a3))
        v0.isExactly(Login.self)
        let v1 = read(Login(name: a0, endpoints: a1, token: a3))
        v1.isExactly(Login.self)
    }
}

private enum UsesLogins {
    static func use0(it: inout Logins) {
        let _: any Equatable.Type = Logins.self
        let _: any Sendable.Type = Logins.self
        let v0 = read(it.all)
        v0.isExactly([Login].self)
        let v1 = read(it.current)
        v1.isExactly(Login?.self)
        let v2 = read(Logins.path)
        v2.isExactly(String?.self)
    }

    static func use1(it: inout Logins, a0: Token, a1: String, a2: Bool) {
        it.adopt(a0, at: a1, wasEmpty: a2)
        it.adopt(a0, at: a1)
    }

    static func use2(a0: String?, a1: (inout Logins) throws -> Void) throws {
        let v0 = read(try Logins.change(at: a0, a1))
        v0.isExactly(Logins.self)
        let v1 = read(try Logins.change(a1))
        v1.isExactly(Logins.self)
        try Logins.change(at: a0, a1)
    }

    static func use3(it: Logins, a0: String) throws(HoldfastError) {
        let v0 = read(try it.named(a0))
        v0.isExactly(Login.self)
    }

    static func use4(a0: String?) throws(HoldfastError) {
        let v0 = read(try Logins.read(at: a0))
        v0.isExactly(Logins.self)
        let v1 = read(try Logins.read())
        v1.isExactly(Logins.self)
    }

    static func use5(it: inout Logins, a0: String) throws(HoldfastError) {
        try it.remove(a0)
    }

    static func use6(it: inout Logins, a0: Login) {
        it.set(a0)
    }

    static func use7(it: inout Logins, a0: String) throws(HoldfastError) {
        try it.use(a0)
    }
}

private enum UsesMetricsRegistry {
    static func use0(it: inout MetricsRegistry) {
        let _: any MetricsFactory.Type = MetricsRegistry.self
        let _: any Sendable.Type = MetricsRegistry.self
    }

    static func use1(it: MetricsRegistry, a0: any CounterHandler) {
        it.destroyCounter(a0)
    }

    static func use2(it: MetricsRegistry, a0: any RecorderHandler) {
        it.destroyRecorder(a0)
    }

    static func use3(it: MetricsRegistry, a0: any TimerHandler) {
        it.destroyTimer(a0)
    }

    static func use4() {
        let v0 = read(MetricsRegistry())
        v0.isExactly(MetricsRegistry.self)
    }

    static func use5(it: MetricsRegistry, a0: String, a1: [(String, String)]) {
        let v0 = read(it.makeCounter(label: a0, dimensions: a1))
        v0.isExactly((any CounterHandler).self)
    }

    static func use6(it: MetricsRegistry, a0: String, a1: [(String, String)], a2: Bool) {
        let v0 = read(it.makeRecorder(label: a0, dimensions: a1, aggregate: a2))
        v0.isExactly((any RecorderHandler).self)
    }

    static func use7(it: MetricsRegistry, a0: String, a1: [(String, String)]) {
        let v0 = read(it.makeTimer(label: a0, dimensions: a1))
        v0.isExactly((any TimerHandler).self)
    }

    static func use8(it: MetricsRegistry) {
        let v0 = read(it.text())
        v0.isExactly(String.self)
    }
}

private enum UsesModel {
    static func use0(it: inout Model) {
        let _: any Sendable.Type = Model.self
        let v0 = read(it.files)
        v0.isExactly([ModelFile].self)
        let v1 = read(it.tensors)
        v1.isExactly([TensorInfo].self)
        let v2 = read(it.version)
        v2.isExactly(ModelVersion.self)
    }

    static func use1(it: Model, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.data(of: a0))
        v0.isExactly([UInt8].self)
    }

    static func use2(it: Model, a0: Model, a1: Bool, a2: (@Sendable (TransferProgress) -> Void)?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.difference(to: a0, comparingTensors: a1, progress: a2))
        v0.isExactly(ModelDifference.self)
        let v1 = read(try await it.difference(to: a0))
        v1.isExactly(ModelDifference.self)
    }

    static func use3(it: Model, a0: String, a1: String?) async throws(HoldfastError) {
        let v0 = read(try await it.tensor(a0, in: a1))
        v0.isExactly(Tensor.self)
        let v1 = read(try await it.tensor(a0))
        v1.isExactly(Tensor.self)
    }
}

private enum UsesModelAlias {
    static func use0(it: inout ModelAlias) {
        let _: any Decodable.Type = ModelAlias.self
        let _: any Encodable.Type = ModelAlias.self
        let _: any Equatable.Type = ModelAlias.self
        let _: any Hashable.Type = ModelAlias.self
        let _: any Sendable.Type = ModelAlias.self
        write(&it.alias).isExactly(String.self)
        write(&it.name).isExactly(String.self)
        write(&it.version).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ModelAlias(from: a0))
        v0.isExactly(ModelAlias.self)
    }
}

private enum UsesModelAliasDotCondition {
    static func use0(it: inout ModelAlias.Condition) {
        let _: any Equatable.Type = ModelAlias.Condition.self
        let _: any Hashable.Type = ModelAlias.Condition.self
        let _: any Sendable.Type = ModelAlias.Condition.self
        switch it {
        case .absent: break
        case .names(let a0):
            let v0 = read(a0)
            v0.isExactly(String.self)
            _ = ModelAlias.Condition.names(a0)
        }
    }
}

private enum UsesModelDeletion {
    static func use0(it: inout ModelDeletion) {
        let _: any Equatable.Type = ModelDeletion.self
        let _: any Hashable.Type = ModelDeletion.self
        let _: any Sendable.Type = ModelDeletion.self
        write(&it.aliases).isExactly([String].self)
        write(&it.bytes).isExactly(UInt64?.self)
        write(&it.freedAfterMilliseconds).isExactly(UInt64?.self)
        write(&it.hasSecondSite).isExactly(Bool.self)
        write(&it.name).isExactly(String.self)
        write(&it.versions).isExactly([String].self)
    }
}

private enum UsesModelDifference {
    static func use0(it: inout ModelDifference) {
        let _: any Equatable.Type = ModelDifference.self
        let _: any Hashable.Type = ModelDifference.self
        let _: any Sendable.Type = ModelDifference.self
        write(&it.files).isExactly([ModelDifference.File].self)
        write(&it.newBytes).isExactly(UInt64.self)
        write(&it.tensors).isExactly([ModelDifference.Tensor].self)
    }
}

private enum UsesModelDifferenceDotFile {
    static func use0(it: inout ModelDifference.File) {
        let _: any Equatable.Type = ModelDifference.File.self
        let _: any Hashable.Type = ModelDifference.File.self
        let _: any Sendable.Type = ModelDifference.File.self
        write(&it.after).isExactly(ModelFile?.self)
        write(&it.before).isExactly(ModelFile?.self)
        write(&it.path).isExactly(String.self)
    }
}

private enum UsesModelDifferenceDotTensor {
    static func use0(it: inout ModelDifference.Tensor) {
        let _: any Equatable.Type = ModelDifference.Tensor.self
        let _: any Hashable.Type = ModelDifference.Tensor.self
        let _: any Sendable.Type = ModelDifference.Tensor.self
        write(&it.after).isExactly(TensorInfo?.self)
        write(&it.before).isExactly(TensorInfo?.self)
        write(&it.changedBytes).isExactly(UInt64?.self)
        write(&it.name).isExactly(String.self)
    }
}

private enum UsesModelEvent {
    static func use0(it: inout ModelEvent) {
        let _: any Decodable.Type = ModelEvent.self
        let _: any Encodable.Type = ModelEvent.self
        let _: any Equatable.Type = ModelEvent.self
        let _: any Hashable.Type = ModelEvent.self
        let _: any Sendable.Type = ModelEvent.self
        write(&it.alias).isExactly(String?.self)
        write(&it.kind).isExactly(ModelEvent.Kind.self)
        write(&it.model).isExactly(ModelVersion?.self)
        write(&it.name).isExactly(String.self)
        write(&it.previous).isExactly(String?.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.timeMilliseconds).isExactly(UInt64.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ModelEvent(from: a0))
        v0.isExactly(ModelEvent.self)
    }
}

private enum UsesModelEventDotKind {
    static func use0(it: inout ModelEvent.Kind) {
        let _: any Decodable.Type = ModelEvent.Kind.self
        let _: any Encodable.Type = ModelEvent.Kind.self
        let _: any Equatable.Type = ModelEvent.Kind.self
        let _: any Hashable.Type = ModelEvent.Kind.self
        let _: any RawRepresentable.Type = ModelEvent.Kind.self
        let _: any Sendable.Type = ModelEvent.Kind.self
        _ = ModelEvent.Kind(rawValue: it.rawValue)
        switch it {
        case .aliasDeleted: break
        case .aliasRolledBack: break
        case .aliasSet: break
        case .deleted: break
        case .published: break
        case .undeleted: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(ModelEvent.Kind(rawValue: a0))
        v0.isExactly(ModelEvent.Kind?.self)
    }
}

private enum UsesModelEventSequence {
    static func use0(it: inout ModelEventSequence) {
        let _: any AsyncSequence.Type = ModelEventSequence.self
        let _: any Sendable.Type = ModelEventSequence.self
    }

    static func use1(it: ModelEventSequence) {
        let v0 = read(it.makeAsyncIterator())
        v0.isExactly(ModelEventSequence.AsyncIterator.self)
    }
}

private enum UsesModelEventSequenceDotAsyncIterator {
    static func use0(it: inout ModelEventSequence.AsyncIterator) {
        let _: any AsyncIteratorProtocol.Type = ModelEventSequence.AsyncIterator.self
    }

    static func use1(it: inout ModelEventSequence.AsyncIterator) async throws {
        let v0 = read(try await it.next())
        v0.isExactly(ModelEvent?.self)
    }
}

private enum UsesModelFile {
    static func use0(it: inout ModelFile) {
        let _: any Equatable.Type = ModelFile.self
        let _: any Hashable.Type = ModelFile.self
        let _: any Sendable.Type = ModelFile.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.content).isExactly(FileContent.self)
        write(&it.isMarked).isExactly(Bool.self)
        write(&it.path).isExactly(String.self)
        write(&it.sha256).isExactly(String.self)
    }

    static func use1(a0: String, a1: UInt64, a2: String) {
        let v0 = read(ModelFile(path: a0, bytes: a1, sha256: a2))
        v0.isExactly(ModelFile.self)
    }
}

private enum UsesModelPolicy {
    static func use0(it: inout ModelPolicy) {
        let _: any Equatable.Type = ModelPolicy.self
        let _: any Hashable.Type = ModelPolicy.self
        let _: any Sendable.Type = ModelPolicy.self
        write(&it.code).isExactly(ModelPolicy.CodeRule?.self)
        write(&it.isProtected).isExactly(Bool.self)
        let v0 = read(it.models)
        v0.isExactly(String.self)
        write(&it.requiresSignature).isExactly(Bool.self)
        write(&it.signedAliases).isExactly([String].self)
        write(&it.signers).isExactly([ModelSigner].self)
        write(&it.withdrawnKeys).isExactly([String].self)
    }
}

private enum UsesModelPolicyDotCodeRule {
    static func use0(it: inout ModelPolicy.CodeRule) {
        let _: any CaseIterable.Type = ModelPolicy.CodeRule.self
        let _: any Equatable.Type = ModelPolicy.CodeRule.self
        let _: any Hashable.Type = ModelPolicy.CodeRule.self
        let _: any RawRepresentable.Type = ModelPolicy.CodeRule.self
        let _: any Sendable.Type = ModelPolicy.CodeRule.self
        _ = ModelPolicy.CodeRule(rawValue: it.rawValue)
        switch it {
        case .allow: break
        case .mark: break
        case .refuse: break
        case .templatesOnly: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(ModelPolicy.CodeRule(rawValue: a0))
        v0.isExactly(ModelPolicy.CodeRule?.self)
    }
}

private enum UsesModelReference {
    static func use0(it: inout ModelReference) {
        let _: any CustomStringConvertible.Type = ModelReference.self
        let _: any Equatable.Type = ModelReference.self
        let _: any Hashable.Type = ModelReference.self
        let _: any Sendable.Type = ModelReference.self
        let v0 = read(it.description)
        v0.isExactly(String.self)
        write(&it.name).isExactly(String.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: String, a1: String?) {
        let v0 = read(ModelReference(name: a0, version: a1))
        v0.isExactly(ModelReference.self)
        let v1 = read(ModelReference(name: a0))
        v1.isExactly(ModelReference.self)
    }

    static func use2(a0: String) throws(HoldfastError) {
        let v0 = read(try ModelReference(parsing: a0))
        v0.isExactly(ModelReference.self)
    }
}

private enum UsesModelSigner {
    static func use0(it: inout ModelSigner) {
        let _: any Equatable.Type = ModelSigner.self
        let _: any Hashable.Type = ModelSigner.self
        let _: any Sendable.Type = ModelSigner.self
        let v0 = read(it.keyID)
        v0.isExactly(String.self)
        let v1 = read(it.name)
        v1.isExactly(String.self)
    }

    static func use1(a0: String, a1: String) throws(HoldfastError) {
        let v0 = read(try ModelSigner(name: a0, pem: a1))
        v0.isExactly(ModelSigner.self)
    }
}

private enum UsesModelVersion {
    static func use0(it: inout ModelVersion) {
        let _: any Decodable.Type = ModelVersion.self
        let _: any Encodable.Type = ModelVersion.self
        let _: any Equatable.Type = ModelVersion.self
        let _: any Hashable.Type = ModelVersion.self
        let _: any Sendable.Type = ModelVersion.self
        write(&it.aliases).isExactly([String].self)
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.chunks).isExactly(Int.self)
        write(&it.files).isExactly(Int.self)
        write(&it.freedAfterMilliseconds).isExactly(UInt64?.self)
        write(&it.isDeleted).isExactly(Bool.self)
        write(&it.labels).isExactly([String: String].self)
        write(&it.message).isExactly(String.self)
        write(&it.name).isExactly(String.self)
        write(&it.newBytes).isExactly(UInt64.self)
        write(&it.publishedMilliseconds).isExactly(UInt64.self)
        let v0 = read(it.reference)
        v0.isExactly(ModelReference.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.root).isExactly(String.self)
        write(&it.signers).isExactly([String]?.self)
        write(&it.version).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ModelVersion(from: a0))
        v0.isExactly(ModelVersion.self)
    }

    static func use2(a0: String, a1: String, a2: String, a3: Revision, a4: UInt64, a5: Int, a6: Int, a7: UInt64) {
        let v0 = read(
            ModelVersion(
                name: a0, version: a1, root: a2, revision: a3, bytes: a4, files: a5, chunks: a6,
                publishedMilliseconds: a7))
        v0.isExactly(ModelVersion.self)
    }
}

private enum UsesModelVersionSequence {
    static func use0(it: inout ModelVersionSequence) {
        let _: any AsyncSequence.Type = ModelVersionSequence.self
        let _: any Sendable.Type = ModelVersionSequence.self
    }

    static func use1(it: ModelVersionSequence) {
        let v0 = read(it.makeAsyncIterator())
        v0.isExactly(ModelVersionSequence.AsyncIterator.self)
    }
}

private enum UsesModelVersionSequenceDotAsyncIterator {
    static func use0(it: inout ModelVersionSequence.AsyncIterator) {
        let _: any AsyncIteratorProtocol.Type = ModelVersionSequence.AsyncIterator.self
    }

    static func use1(it: inout ModelVersionSequence.AsyncIterator) async throws {
        let v0 = read(try await it.next())
        v0.isExactly(ModelVersion?.self)
    }
}

private enum UsesMomentRange {
    static func use0(it: inout MomentRange) {
        let _: any Decodable.Type = MomentRange.self
        let _: any Encodable.Type = MomentRange.self
        let _: any Equatable.Type = MomentRange.self
        let _: any Hashable.Type = MomentRange.self
        let _: any Sendable.Type = MomentRange.self
        write(&it.clusterID).isExactly(String.self)
        write(&it.fromMilliseconds).isExactly(UInt64.self)
        write(&it.fromRevision).isExactly(Revision.self)
        write(&it.keysUntilMilliseconds).isExactly(UInt64.self)
        write(&it.modelsUntilMilliseconds).isExactly(UInt64.self)
        write(&it.throughRevision).isExactly(Revision.self)
        write(&it.timeline).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try MomentRange(from: a0))
        v0.isExactly(MomentRange.self)
    }
}

private enum UsesNodeConfiguration {
    static func use0(it: inout NodeConfiguration) {
        let _: any Sendable.Type = NodeConfiguration.self
        write(&it.absenceMilliseconds).isExactly(Int.self)
        write(&it.auditMilliseconds).isExactly(Int.self)
        write(&it.autoSuspend).isExactly(Bool.self)
        write(&it.certificateMilliseconds).isExactly(Int.self)
        write(&it.createsStore).isExactly(Bool.self)
        let v0 = read(NodeConfiguration.defaultPort)
        v0.isExactly(Int.self)
        write(&it.electionMilliseconds).isExactly(Int.self)
        write(&it.featureVersionMax).isExactly(Int?.self)
        write(&it.foundsCluster).isExactly(Bool.self)
        write(&it.heartbeatMilliseconds).isExactly(Int.self)
        write(&it.historyMilliseconds).isExactly(Int.self)
        write(&it.join).isExactly([String].self)
        write(&it.joinToken).isExactly(Token?.self)
        write(&it.kind).isExactly(NodeConfiguration.Kind.self)
        write(&it.listen).isExactly(String?.self)
        write(&it.logBytesMax).isExactly(Int.self)
        write(&it.logEntriesMax).isExactly(Int.self)
        write(&it.program).isExactly(String?.self)
        write(&it.replace).isExactly(UInt64?.self)
        write(&it.rowCacheBytes).isExactly(Int.self)
        write(&it.scrubBytesPerSecond).isExactly(Int.self)
        write(&it.scrubMilliseconds).isExactly(Int.self)
        write(&it.snapshotBytesPerSecond).isExactly(Int.self)
        write(&it.sweepMilliseconds).isExactly(Int.self)
        write(&it.timeoutMilliseconds).isExactly(Int.self)
        write(&it.tokens).isExactly([Token].self)
        write(&it.uploadIdleMilliseconds).isExactly(Int.self)
    }

    static func use1(a0: NodeConfiguration.Kind) {
        let v0 = read(NodeConfiguration(a0))
        v0.isExactly(NodeConfiguration.self)
    }
}

private enum UsesNodeConfigurationDotKind {
    static func use0(it: inout NodeConfiguration.Kind) {
        let _: any Equatable.Type = NodeConfiguration.Kind.self
        let _: any Hashable.Type = NodeConfiguration.Kind.self
        let _: any Sendable.Type = NodeConfiguration.Kind.self
        switch it {
        case .client(endpoints: let a0):
            let v0 = read(a0)
            v0.isExactly([String].self)
            _ = NodeConfiguration.Kind.client(endpoints: a0)
        case .local(directory: let a0):
            let v1 = read(a0)
            v1.isExactly(String.self)
            _ = NodeConfiguration.Kind.local(directory: a0)
        case .member(directory: let a0):
            let v2 = read(a0)
            v2.isExactly(String.self)
            _ = NodeConfiguration.Kind.member(directory: a0)
        }
    }
}

private enum UsesNodeService {
    static func use0(it: inout NodeService) {
        let _: any Sendable.Type = NodeService.self
        let _: any Service.Type = NodeService.self
    }

    static func use1(a0: HoldfastNode) {
        let v0 = read(NodeService(a0))
        v0.isExactly(NodeService.self)
    }

    static func use2(it: NodeService) async throws {
        try await it.run()
    }
}

private enum UsesPullResult {
    static func use0(it: inout PullResult) {
        let _: any Equatable.Type = PullResult.self
        let _: any Hashable.Type = PullResult.self
        let _: any Sendable.Type = PullResult.self
        write(&it.files).isExactly([ModelFile].self)
        write(&it.model).isExactly(ModelVersion.self)
        write(&it.removed).isExactly([String].self)
        write(&it.written).isExactly([String].self)
    }

    static func use1(a0: ModelVersion, a1: [ModelFile], a2: [String], a3: [String]) {
        let v0 = read(PullResult(model: a0, files: a1, written: a2, removed: a3))
        v0.isExactly(PullResult.self)
        let v1 = read(PullResult(model: a0, files: a1))
        v1.isExactly(PullResult.self)
    }
}

private enum UsesPushOptions {
    static func use0(it: inout PushOptions) {
        let _: any Sendable.Type = PushOptions.self
        write(&it.labels).isExactly([String: String].self)
        write(&it.message).isExactly(String.self)
        write(&it.rateLimitBytesPerSecond).isExactly(UInt64?.self)
        write(&it.upload).isExactly(String?.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: String?, a1: String?, a2: UInt64?, a3: String, a4: [String: String]) {
        let v0 = read(PushOptions(version: a0, upload: a1, rateLimitBytesPerSecond: a2, message: a3, labels: a4))
        v0.isExactly(PushOptions.self)
        let v1 = read(PushOptions())
        v1.isExactly(PushOptions.self)
    }
}

private enum UsesPushResult {
    static func use0(it: inout PushResult) {
        let _: any Equatable.Type = PushResult.self
        let _: any Hashable.Type = PushResult.self
        let _: any Sendable.Type = PushResult.self
        let v0 = read(it.isUnchanged)
        v0.isExactly(Bool.self)
        write(&it.model).isExactly(ModelVersion.self)
        write(&it.newBytes).isExactly(UInt64.self)
        write(&it.upload).isExactly(String.self)
    }

    static func use1(a0: ModelVersion, a1: UInt64, a2: String) {
        let v0 = read(PushResult(model: a0, newBytes: a1, upload: a2))
        v0.isExactly(PushResult.self)
    }
}

private enum UsesQuota {
    static func use0(it: inout Quota) {
        let _: any Decodable.Type = Quota.self
        let _: any Encodable.Type = Quota.self
        let _: any Equatable.Type = Quota.self
        let _: any Hashable.Type = Quota.self
        let _: any Sendable.Type = Quota.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.models).isExactly(String.self)
        write(&it.reservedBytes).isExactly(UInt64?.self)
        write(&it.usedBytes).isExactly(UInt64?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try Quota(from: a0))
        v0.isExactly(Quota.self)
    }
}

private enum UsesReadConsistency {
    static func use0(it: inout ReadConsistency) {
        let _: any Equatable.Type = ReadConsistency.self
        let _: any Hashable.Type = ReadConsistency.self
        let _: any Sendable.Type = ReadConsistency.self
        switch it {
        case .atLeast(let a0):
            let v0 = read(a0)
            v0.isExactly(Revision.self)
            _ = ReadConsistency.atLeast(a0)
        case .linearizable: break
        case .stale: break
        }
    }
}

private enum UsesRecoveredCluster {
    static func use0(it: inout RecoveredCluster) {
        let _: any Equatable.Type = RecoveredCluster.self
        let _: any Hashable.Type = RecoveredCluster.self
        let _: any Sendable.Type = RecoveredCluster.self
        write(&it.bootstrapID).isExactly(String.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.survivor).isExactly(SurvivorReport.self)
    }
}

private enum UsesRestoreOptions {
    static func use0(it: inout RestoreOptions) {
        let _: any Sendable.Type = RestoreOptions.self
        write(&it.allowsMissing).isExactly(Bool.self)
        write(&it.bytesPerSecond).isExactly(UInt64.self)
        write(&it.cluster).isExactly(String?.self)
        write(&it.endpoint).isExactly(String.self)
        write(&it.isForJoining).isExactly(Bool.self)
        write(&it.node).isExactly(UInt64.self)
    }

    static func use1(a0: String) {
        let v0 = read(RestoreOptions(endpoint: a0))
        v0.isExactly(RestoreOptions.self)
    }
}

private enum UsesRestorePoint {
    static func use0(it: inout RestorePoint) {
        let _: any Decodable.Type = RestorePoint.self
        let _: any Encodable.Type = RestorePoint.self
        let _: any Sendable.Type = RestorePoint.self
        write(&it.backup).isExactly(String?.self)
        write(&it.isLatest).isExactly(Bool.self)
        write(&it.milliseconds).isExactly(UInt64?.self)
        write(&it.revision).isExactly(Revision?.self)
    }

    static func use1(a0: String?, a1: UInt64?, a2: Revision?, a3: Bool) {
        let v0 = read(RestorePoint(backup: a0, milliseconds: a1, revision: a2, isLatest: a3))
        v0.isExactly(RestorePoint.self)
        let v1 = read(RestorePoint())
        v1.isExactly(RestorePoint.self)
    }

    static func use2(a0: any Decoder) throws {
        let v0 = read(try RestorePoint(from: a0))
        v0.isExactly(RestorePoint.self)
    }
}

private enum UsesRestoreResult {
    static func use0(it: inout RestoreResult) {
        let _: any Decodable.Type = RestoreResult.self
        let _: any Encodable.Type = RestoreResult.self
        let _: any Sendable.Type = RestoreResult.self
        write(&it.backup).isExactly(BackupSummary.self)
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.cluster).isExactly(String.self)
        write(&it.clusterID).isExactly(String.self)
        write(&it.damagedVersions).isExactly([String].self)
        write(&it.excludedVersions).isExactly([String].self)
        write(&it.hash).isExactly(String.self)
        write(&it.isProtected).isExactly(Bool.self)
        write(&it.lastWriteMilliseconds).isExactly(UInt64.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.shortfall).isExactly(String?.self)
        write(&it.unsavedVersions).isExactly([String].self)
        write(&it.versions).isExactly(Int.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try RestoreResult(from: a0))
        v0.isExactly(RestoreResult.self)
    }
}

private enum UsesReturningAccess {
    static func use0(it: inout ReturningAccess) {
        let _: any Decodable.Type = ReturningAccess.self
        let _: any Encodable.Type = ReturningAccess.self
        let _: any Equatable.Type = ReturningAccess.self
        let _: any Sendable.Type = ReturningAccess.self
        write(&it.isCutOff).isExactly(Bool.self)
        let v0 = read(it.isEmpty)
        v0.isExactly(Bool.self)
        write(&it.policies).isExactly([String].self)
        write(&it.roles).isExactly([AccessRole].self)
        write(&it.tokens).isExactly([TokenInfo].self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try ReturningAccess(from: a0))
        v0.isExactly(ReturningAccess.self)
    }
}

private enum UsesScrubResult {
    static func use0(it: inout ScrubResult) {
        let _: any Equatable.Type = ScrubResult.self
        let _: any Hashable.Type = ScrubResult.self
        let _: any Sendable.Type = ScrubResult.self
        write(&it.badChunks).isExactly(UInt64.self)
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.chunks).isExactly(UInt64.self)
        write(&it.ended).isExactly(UInt64.self)
        write(&it.failure).isExactly(String.self)
        write(&it.isRunning).isExactly(Bool.self)
        write(&it.lackingChunks).isExactly(UInt64.self)
        write(&it.missingChunks).isExactly(UInt64.self)
        write(&it.node).isExactly(UInt64.self)
        write(&it.rowsBad).isExactly(Bool.self)
    }
}

private enum UsesSiteDrillResult {
    static func use0(it: inout SiteDrillResult) {
        let _: any Decodable.Type = SiteDrillResult.self
        let _: any Encodable.Type = SiteDrillResult.self
        let _: any Equatable.Type = SiteDrillResult.self
        let _: any Sendable.Type = SiteDrillResult.self
        write(&it.begunMilliseconds).isExactly(UInt64.self)
        write(&it.chunksChecked).isExactly(UInt64.self)
        write(&it.failure).isExactly(String.self)
        let v0 = read(it.hasPassed)
        v0.isExactly(Bool.self)
        write(&it.node).isExactly(UInt64.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.seconds).isExactly(Double.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try SiteDrillResult(from: a0))
        v0.isExactly(SiteDrillResult.self)
    }
}

private enum UsesSiteOrphan {
    static func use0(it: inout SiteOrphan) {
        let _: any Equatable.Type = SiteOrphan.self
        let _: any Sendable.Type = SiteOrphan.self
        write(&it.changes).isExactly([SiteOrphan.Change].self)
        write(&it.epoch).isExactly(UInt64.self)
        write(&it.previous).isExactly(Revision.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rewind).isExactly(UInt64.self)
        write(&it.undoneMilliseconds).isExactly(UInt64.self)
    }
}

private enum UsesSiteOrphanDotAliasMove {
    static func use0(it: inout SiteOrphan.AliasMove) {
        let _: any Equatable.Type = SiteOrphan.AliasMove.self
        let _: any Sendable.Type = SiteOrphan.AliasMove.self
        write(&it.alias).isExactly(String.self)
        write(&it.name).isExactly(String.self)
        write(&it.version).isExactly(String?.self)
    }
}

private enum UsesSiteOrphanDotChange {
    static func use0(it: inout SiteOrphan.Change) {
        let _: any Equatable.Type = SiteOrphan.Change.self
        let _: any Sendable.Type = SiteOrphan.Change.self
        switch it {
        case .alias(let a0):
            let v0 = read(a0)
            v0.isExactly(SiteOrphan.AliasMove.self)
            _ = SiteOrphan.Change.alias(a0)
        case .delete(let a0):
            let v1 = read(a0)
            v1.isExactly(KeyScope.self)
            _ = SiteOrphan.Change.delete(a0)
        case .deleted(name: let a0, version: let a1):
            let v2 = read(a0)
            v2.isExactly(String.self)
            let v3 = read(a1)
            v3.isExactly(String.self)
            _ = SiteOrphan.Change.deleted(name: a0, version: a1)
        case .published(let a0):
            let v4 = read(a0)
            v4.isExactly(ModelVersion.self)
            _ = SiteOrphan.Change.published(a0)
        case .put(let a0, let a1):
            let v5 = read(a0)
            v5.isExactly(Key.self)
            let v6 = read(a1)
            v6.isExactly([UInt8].self)
            _ = SiteOrphan.Change.put(a0, a1)
        case .role(name: let a0, grants: let a1):
            let v7 = read(a0)
            v7.isExactly(String.self)
            let v8 = read(a1)
            v8.isExactly([AccessRole.Grant]?.self)
            _ = SiteOrphan.Change.role(name: a0, grants: a1)
        case .rule(let a0):
            let v9 = read(a0)
            v9.isExactly(String.self)
            _ = SiteOrphan.Change.rule(a0)
        case .token(let a0):
            let v10 = read(a0)
            v10.isExactly(TokenInfo.self)
            _ = SiteOrphan.Change.token(a0)
        }
    }
}

private enum UsesSiteStatus {
    static func use0(it: inout SiteStatus) {
        let _: any Decodable.Type = SiteStatus.self
        let _: any Encodable.Type = SiteStatus.self
        let _: any Equatable.Type = SiteStatus.self
        let _: any Sendable.Type = SiteStatus.self
        write(&it.copying).isExactly(SiteStatus.Copying?.self)
        write(&it.epoch).isExactly(UInt64.self)
        write(&it.epochSeen).isExactly(UInt64.self)
        let v0 = read(it.fencing)
        v0.isExactly(String.self)
        write(&it.isFrozen).isExactly(Bool.self)
        write(&it.isReplaced).isExactly(Bool.self)
        write(&it.lastDrill).isExactly(SiteDrillResult?.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.link).isExactly(SiteStatus.Link.self)
        write(&it.missingBytes).isExactly(UInt64?.self)
        write(&it.missingEntries).isExactly(UInt64?.self)
        write(&it.missingVersions).isExactly([String].self)
        write(&it.obstacle).isExactly(String.self)
        write(&it.pace).isExactly(LinkPace.self)
        write(&it.peer).isExactly([String].self)
        write(&it.peerRevision).isExactly(Revision?.self)
        write(&it.peerRole).isExactly(SiteStatus.Role?.self)
        write(&it.rateBytesPerSecond).isExactly(UInt64?.self)
        write(&it.recoveryPointSeconds).isExactly(Double?.self)
        write(&it.retentionHeadroomBytes).isExactly(UInt64?.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.role).isExactly(SiteStatus.Role.self)
        write(&it.seeding).isExactly(SiteStatus.Seeding?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try SiteStatus(from: a0))
        v0.isExactly(SiteStatus.self)
    }

    static func use2(it: SiteStatus, a0: ClusterStatus) {
        let v0 = read(it.objections(in: a0))
        v0.isExactly([Condition].self)
    }
}

private enum UsesSiteStatusDotCopying {
    static func use0(it: inout SiteStatus.Copying) {
        let _: any Decodable.Type = SiteStatus.Copying.self
        let _: any Encodable.Type = SiteStatus.Copying.self
        let _: any Equatable.Type = SiteStatus.Copying.self
        let _: any Sendable.Type = SiteStatus.Copying.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.fetchedBytes).isExactly(UInt64.self)
        write(&it.model).isExactly(String.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try SiteStatus.Copying(from: a0))
        v0.isExactly(SiteStatus.Copying.self)
    }
}

private enum UsesSiteStatusDotLink {
    static func use0(it: inout SiteStatus.Link) {
        let _: any CaseIterable.Type = SiteStatus.Link.self
        let _: any Decodable.Type = SiteStatus.Link.self
        let _: any Encodable.Type = SiteStatus.Link.self
        let _: any Equatable.Type = SiteStatus.Link.self
        let _: any Hashable.Type = SiteStatus.Link.self
        let _: any RawRepresentable.Type = SiteStatus.Link.self
        let _: any Sendable.Type = SiteStatus.Link.self
        _ = SiteStatus.Link(rawValue: it.rawValue)
        switch it {
        case .connected: break
        case .diverged: break
        case .none: break
        case .paused: break
        case .reseedRequired: break
        case .seeding: break
        case .unreachable: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(SiteStatus.Link(rawValue: a0))
        v0.isExactly(SiteStatus.Link?.self)
    }
}

private enum UsesSiteStatusDotRole {
    static func use0(it: inout SiteStatus.Role) {
        let _: any CaseIterable.Type = SiteStatus.Role.self
        let _: any Decodable.Type = SiteStatus.Role.self
        let _: any Encodable.Type = SiteStatus.Role.self
        let _: any Equatable.Type = SiteStatus.Role.self
        let _: any Hashable.Type = SiteStatus.Role.self
        let _: any RawRepresentable.Type = SiteStatus.Role.self
        let _: any Sendable.Type = SiteStatus.Role.self
        _ = SiteStatus.Role(rawValue: it.rawValue)
        switch it {
        case .alone: break
        case .fenced: break
        case .primary: break
        case .standby: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(SiteStatus.Role(rawValue: a0))
        v0.isExactly(SiteStatus.Role?.self)
    }
}

private enum UsesSiteStatusDotSeeding {
    static func use0(it: inout SiteStatus.Seeding) {
        let _: any Decodable.Type = SiteStatus.Seeding.self
        let _: any Encodable.Type = SiteStatus.Seeding.self
        let _: any Equatable.Type = SiteStatus.Seeding.self
        let _: any Sendable.Type = SiteStatus.Seeding.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.changedRanges).isExactly(UInt64.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rows).isExactly(UInt64.self)
        write(&it.sameRanges).isExactly(UInt64.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try SiteStatus.Seeding(from: a0))
        v0.isExactly(SiteStatus.Seeding.self)
    }
}

private enum UsesSiteVerification {
    static func use0(it: inout SiteVerification) {
        let _: any Equatable.Type = SiteVerification.self
        let _: any Sendable.Type = SiteVerification.self
        write(&it.agreement).isExactly(SiteVerification.Agreement.self)
        write(&it.badChunks).isExactly([String].self)
        write(&it.chunks).isExactly(UInt64.self)
        write(&it.chunksChecked).isExactly(UInt64.self)
        write(&it.firstRevision).isExactly(Revision.self)
        let v0 = read(it.hasCheckedNothing)
        v0.isExactly(Bool.self)
        let v1 = read(it.isSound)
        v1.isExactly(Bool.self)
        write(&it.lack).isExactly(String.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.revisionsChecked).isExactly(UInt64.self)
        write(&it.silence).isExactly(String.self)
        write(&it.wrongReason).isExactly(String.self)
        write(&it.wrongRevision).isExactly(Revision?.self)
    }
}

private enum UsesSiteVerificationDotAgreement {
    static func use0(it: inout SiteVerification.Agreement) {
        let _: any Equatable.Type = SiteVerification.Agreement.self
        let _: any Hashable.Type = SiteVerification.Agreement.self
        let _: any RawRepresentable.Type = SiteVerification.Agreement.self
        let _: any Sendable.Type = SiteVerification.Agreement.self
        _ = SiteVerification.Agreement(rawValue: it.rawValue)
        switch it {
        case .different: break
        case .equal: break
        case .unknown: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(SiteVerification.Agreement(rawValue: a0))
        v0.isExactly(SiteVerification.Agreement?.self)
    }
}

private enum UsesSnapshotSummary {
    static func use0(it: inout SnapshotSummary) {
        let _: any Equatable.Type = SnapshotSummary.self
        let _: any Hashable.Type = SnapshotSummary.self
        let _: any Sendable.Type = SnapshotSummary.self
        write(&it.chunkBytes).isExactly(UInt64?.self)
        write(&it.chunks).isExactly(Int.self)
        write(&it.cluster).isExactly(String.self)
        write(&it.featureVersion).isExactly(UInt32.self)
        write(&it.feedHash).isExactly(String.self)
        write(&it.fileBytes).isExactly(UInt64.self)
        write(&it.index).isExactly(UInt64.self)
        write(&it.lackingModels).isExactly([String].self)
        write(&it.lineage).isExactly(String.self)
        write(&it.members).isExactly([UInt64].self)
        write(&it.missingChunks).isExactly(Int.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rowBytes).isExactly(UInt64.self)
    }
}

private enum UsesStore {
    static func use0(it: inout Store) {
        let _: any Sendable.Type = Store.self
        let v0 = read(Store.mayHaveKeyDetail)
        v0.isExactly(String.self)
    }

    static func use1(it: Store, a0: String) async throws(HoldfastError) {
        try await it.abortUpload(a0)
    }

    static func use2(it: Store, a0: BackupLocation, a1: String?, a2: Bool, a3: Bool) async throws(HoldfastError) {
        let v0 = read(try await it.addBackupRepository(a0, named: a1, isKeyNew: a2, isPaused: a3))
        v0.isExactly(BackupSetup.self)
        let v1 = read(try await it.addBackupRepository(a0))
        v1.isExactly(BackupSetup.self)
    }

    static func use3(it: Store, a0: UInt64, a1: String) async throws(HoldfastError) {
        let v0 = read(try await it.addLearner(a0, endpoint: a1))
        v0.isExactly(ClusterMembers.self)
        try await it.addLearner(a0, endpoint: a1)
    }

    static func use4(it: Store, a0: String?, a1: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.aliases(of: a0, consistency: a1))
        v0.isExactly([ModelAlias].self)
        let v1 = read(try await it.aliases())
        v1.isExactly([ModelAlias].self)
    }

    static func use5(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.answeringSite())
        v0.isExactly(AnsweringSite?.self)
    }

    static func use6(it: Store, a0: AuditFilter, a1: ReadConsistency, a2: (AuditEvent) -> Bool)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.audit(a0, consistency: a1, a2))
        v0.isExactly([UInt64: HoldfastError].self)
        let v1 = read(try await it.audit() { a2($0) })
        v1.isExactly([UInt64: HoldfastError].self)
    }

    static func use7(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.auditWitness())
        v0.isExactly([String].self)
    }

    static func use8(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.authorityCertificate())
        v0.isExactly(String.self)
    }

    static func use9(it: Store, a0: Backups, a1: BackupOptions, a2: Backups.Progress?) async throws(HoldfastError) {
        let v0 = read(try await it.backUp(to: a0, a1, progress: a2))
        v0.isExactly(BackupSummary.self)
        let v1 = read(try await it.backUp(to: a0))
        v1.isExactly(BackupSummary.self)
    }

    static func use10(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.backupRepositories())
        v0.isExactly([BackupRepository].self)
    }

    static func use11(it: Store, a0: String) {
        let v0 = read(it.backups(named: a0))
        v0.isExactly(Backups.self)
    }

    static func use12(it: Store, a0: String, a1: String, a2: String, a3: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.checkAccess(of: a0, to: a1, on: a2, consistency: a3))
        v0.isExactly(AccessDecision.self)
        let v1 = read(try await it.checkAccess(of: a0, to: a1))
        v1.isExactly(AccessDecision.self)
    }

    static func use13(it: Store, a0: ModelReference) async throws(HoldfastError) {
        let v0 = read(try await it.checkSignature(of: a0))
        v0.isExactly(ModelVersion.self)
        try await it.checkSignature(of: a0)
    }

    static func use14(it: Store, a0: Revision) async throws(HoldfastError) {
        try await it.compact(through: a0)
    }

    static func use15(it: Store, a0: ModelReference, a1: ModelReference, a2: String?, a3: [String: String])
        async throws(HoldfastError)
    {
        let v0 = read(try await it.copy(a0, to: a1, message: a2, labels: a3))
        v0.isExactly(PushResult.self)
        let v1 = read(try await it.copy(a0, to: a1))
        v1.isExactly(PushResult.self)
    }

    static func use16(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.createJoinToken(validMilliseconds: a0))
        v0.isExactly(Token.self)
        let v1 = read(try await it.createJoinToken())
        v1.isExactly(Token.self)
    }

    static func use17(it: Store, a0: String, a1: String, a2: [String], a3: [String], a4: Duration?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.createToken(a0, role: a1, models: a2, keys: a3, lifetime: a4))
        v0.isExactly(Token.self)
        let v1 = read(try await it.createToken(a0, role: a1))
        v1.isExactly(Token.self)
    }

    static func use18(it: Store, a0: Key, a1: Revision?) async throws(HoldfastError) {
        let v0 = read(try await it.delete(a0, ifRevision: a1))
        v0.isExactly(Revision?.self)
        let v1 = read(try await it.delete(a0))
        v1.isExactly(Revision?.self)
        try await it.delete(a0, ifRevision: a1)
    }

    static func use19(it: Store, a0: String, a1: String, a2: ModelAlias.Condition?) async throws(HoldfastError) {
        let v0 = read(try await it.deleteAlias(a0, of: a1, if: a2))
        v0.isExactly(ModelEvent.self)
        let v1 = read(try await it.deleteAlias(a0, of: a1))
        v1.isExactly(ModelEvent.self)
        try await it.deleteAlias(a0, of: a1, if: a2)
    }

    static func use20(it: Store, a0: ModelReference, a1: Bool, a2: Bool) async throws(HoldfastError) {
        let v0 = read(try await it.deleteModel(a0, now: a1, force: a2))
        v0.isExactly(ModelDeletion.self)
        let v1 = read(try await it.deleteModel(a0))
        v1.isExactly(ModelDeletion.self)
        try await it.deleteModel(a0, now: a1, force: a2)
    }

    static func use21(it: Store, a0: String) async throws(HoldfastError) {
        try await it.deletePolicy(for: a0)
    }

    static func use22(it: Store, a0: String) async throws(HoldfastError) {
        try await it.deleteQuota(for: a0)
    }

    static func use23(it: Store, a0: String) async throws(HoldfastError) {
        try await it.deleteRole(a0)
    }

    static func use24(it: Store, a0: ModelVersion, a1: Int) async throws(HoldfastError) {
        let v0 = read(try await it.deleteVersions(before: a0, keeping: a1))
        v0.isExactly(ModelDeletion?.self)
        try await it.deleteVersions(before: a0, keeping: a1)
    }

    static func use25(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.drillSite(chunks: a0))
        v0.isExactly(SiteDrillResult.self)
        let v1 = read(try await it.drillSite())
        v1.isExactly(SiteDrillResult.self)
    }

    static func use26(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.dropSiteOrphans(through: a0)
    }

    static func use27(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.enrollSite())
        v0.isExactly(String.self)
    }

    static func use28(it: Store, a0: Key, a1: Backups, a2: RestorePoint, a3: ExtractOptions, a4: Backups.Progress?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.extract(keys: a0, from: a1, at: a2, a3, progress: a4))
        v0.isExactly(ExtractResult.self)
        let v1 = read(try await it.extract(keys: a0, from: a1))
        v1.isExactly(ExtractResult.self)
    }

    static func use29(
        it: Store, a0: ModelReference, a1: Backups, a2: String?, a3: ExtractOptions, a4: Backups.Progress?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.extract(model: a0, from: a1, backup: a2, a3, progress: a4))
        v0.isExactly(ExtractResult.self)
        let v1 = read(try await it.extract(model: a0, from: a1))
        v1.isExactly(ExtractResult.self)
    }

    static func use30(it: Store, a0: ModelReference, a1: ReadConsistency) {
        let v0 = read(it.follow(a0, consistency: a1))
        v0.isExactly(ModelVersionSequence.self)
        let v1 = read(it.follow(a0))
        v1.isExactly(ModelVersionSequence.self)
    }

    static func use31(it: Store, a0: [String], a1: String) async throws(HoldfastError) {
        try await it.followSite(at: a0, token: a1)
    }

    static func use32(it: Store, a0: Key, a1: Revision?, a2: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.get(a0, at: a1, consistency: a2))
        v0.isExactly(KeyValue?.self)
        let v1 = read(try await it.get(a0))
        v1.isExactly(KeyValue?.self)
    }

    static func use33(it: Store, a0: Key, a1: Int, a2: Revision?, a3: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.history(of: a0, limit: a1, through: a2, consistency: a3))
        v0.isExactly(KeyHistory.self)
        let v1 = read(try await it.history(of: a0))
        v1.isExactly(KeyHistory.self)
    }

    static func use34(it: Store, a0: UInt64, a1: UInt64) async throws(HoldfastError) {
        try await it.limitSite(bytes: a0, seconds: a1)
    }

    static func use35(it: Store, a0: KeyScope, a1: Int, a2: KeyOrder, a3: Revision?, a4: ReadConsistency)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.list(a0, limit: a1, order: a2, at: a3, consistency: a4))
        v0.isExactly(KeyList.self)
        let v1 = read(try await it.list(a0))
        v1.isExactly(KeyList.self)
    }

    static func use36(it: Store, a0: String, a1: Int, a2: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.log(of: a0, limit: a1, consistency: a2))
        v0.isExactly([ModelEvent].self)
        let v1 = read(try await it.log(of: a0))
        v1.isExactly([ModelEvent].self)
    }

    static func use37(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.members())
        v0.isExactly(ClusterMembers.self)
    }

    static func use38(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.metrics())
        v0.isExactly(String.self)
    }

    static func use39(it: Store, a0: ModelReference, a1: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.model(a0, consistency: a1))
        v0.isExactly(Model.self)
        let v1 = read(try await it.model(a0))
        v1.isExactly(Model.self)
    }

    static func use40(it: Store, a0: String?, a1: Bool, a2: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.models(named: a0, includingDeleted: a1, consistency: a2))
        v0.isExactly([ModelVersion].self)
        let v1 = read(try await it.models())
        v1.isExactly([ModelVersion].self)
    }

    static func use41(it: Store, a0: UInt64, a1: SiteOrphan?) async throws(HoldfastError) {
        let v0 = read(try await it.nodeOrphans(of: a0, after: a1))
        v0.isExactly([SiteOrphan].self)
        let v1 = read(try await it.nodeOrphans(of: a0))
        v1.isExactly([SiteOrphan].self)
    }

    static func use42(it: Store, a0: Bool, a1: @Sendable (Delay?) -> Void) async {
        await it.observeWaiting(failsFast: a0, report: a1)
    }

    static func use43(it: Store, a0: [ModelVersion], a1: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.ownBytes(of: a0, consistency: a1))
        v0.isExactly([UInt64?].self)
        let v1 = read(try await it.ownBytes(of: a0))
        v1.isExactly([UInt64?].self)
    }

    static func use44(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.ownToken())
        v0.isExactly(TokenInfo?.self)
    }

    static func use45(it: Store, a0: LinkPace) async throws(HoldfastError) {
        try await it.paceSite(a0)
    }

    static func use46(it: Store, a0: Bool) async throws(HoldfastError) {
        try await it.pauseSite(a0)
    }

    static func use47(it: Store, a0: String?) async throws(HoldfastError) {
        let v0 = read(try await it.policies(of: a0))
        v0.isExactly([ModelPolicy].self)
        let v1 = read(try await it.policies())
        v1.isExactly([ModelPolicy].self)
    }

    static func use48(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.promote(a0))
        v0.isExactly(ClusterMembers.self)
        try await it.promote(a0)
    }

    static func use49(it: Store, a0: Double?) async throws(HoldfastError) {
        let v0 = read(try await it.promoteSite(acceptingLossOf: a0))
        v0.isExactly(ReturningAccess.self)
        try await it.promoteSite(acceptingLossOf: a0)
    }

    static func use50(
        it: Store, a0: ModelReference, a1: String, a2: [String], a3: Bool, a4: ReadConsistency,
        a5: (@Sendable (TransferProgress) -> Void)?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.pull(a0, into: a1, files: a2, force: a3, consistency: a4, progress: a5))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.pull(a0, into: a1))
        v1.isExactly(PullResult.self)
    }

    static func use51(it: Store, a0: ModelVersion, a1: String, a2: Bool, a3: (@Sendable (TransferProgress) -> Void)?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.pull(a0, into: a1, force: a2, progress: a3))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.pull(a0, into: a1))
        v1.isExactly(PullResult.self)
    }

    static func use52(
        it: Store, a0: String, a1: String, a2: PushOptions, a3: (@Sendable (TransferProgress) -> Void)?,
        a4: (@Sendable (String) -> Void)?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.push(a0, as: a1, options: a2, progress: a3, began: a4))
        v0.isExactly(PushResult.self)
        let v1 = read(try await it.push(a0, as: a1))
        v1.isExactly(PushResult.self)
    }

    static func use53(it: Store, a0: Key, a1: [UInt8], a2: Revision?) async throws(HoldfastError) {
        let v0 = read(try await it.put(a0, a1, ifRevision: a2))
        v0.isExactly(KeyValue.self)
        let v1 = read(try await it.put(a0, a1))
        v1.isExactly(KeyValue.self)
        try await it.put(a0, a1, ifRevision: a2)
    }

    static func use54(it: Store, a0: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.quotas(consistency: a0))
        v0.isExactly([Quota].self)
        let v1 = read(try await it.quotas())
        v1.isExactly([Quota].self)
    }

    static func use55(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.rebuild(a0)
    }

    static func use56(it: Store, a0: Login) async throws(HoldfastError) {
        let v0 = read(try await it.refreshed(a0))
        v0.isExactly(Login.self)
    }

    static func use57(it: Store) async throws(HoldfastError) {
        try await it.rejoinSite()
    }

    static func use58(it: Store, a0: String) async throws(HoldfastError) {
        try await it.removeBackupRepository(a0)
    }

    static func use59(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.removeMember(a0))
        v0.isExactly(ClusterMembers.self)
        try await it.removeMember(a0)
    }

    static func use60(it: Store, a0: UInt64, a1: UInt64, a2: String) async throws(HoldfastError) {
        let v0 = read(try await it.replaceMember(a0, with: a1, endpoint: a2))
        v0.isExactly(ClusterMembers.self)
        try await it.replaceMember(a0, with: a1, endpoint: a2)
    }

    static func use61(it: Store, a0: ModelReference, a1: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.resolve(a0, consistency: a1))
        v0.isExactly(ModelVersion.self)
        let v1 = read(try await it.resolve(a0))
        v1.isExactly(ModelVersion.self)
    }

    static func use62(it: Store, a0: BackupRepository) async throws(HoldfastError) {
        try await it.resumeBackups(of: a0)
    }

    static func use63(it: Store, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.resumeToken(a0))
        v0.isExactly(TokenInfo.self)
        try await it.resumeToken(a0)
    }

    static func use64(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.returningAccess())
        v0.isExactly(ReturningAccess.self)
    }

    static func use65(it: Store, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.revokeToken(a0))
        v0.isExactly(TokenInfo.self)
        try await it.revokeToken(a0)
    }

    static func use66(it: Store, a0: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.roles(consistency: a0))
        v0.isExactly([AccessRole].self)
        let v1 = read(try await it.roles())
        v1.isExactly([AccessRole].self)
    }

    static func use67(it: Store, a0: String, a1: String, a2: ModelAlias.Condition?) async throws(HoldfastError) {
        let v0 = read(try await it.rollBack(a0, of: a1, if: a2))
        v0.isExactly(ModelEvent.self)
        let v1 = read(try await it.rollBack(a0, of: a1))
        v1.isExactly(ModelEvent.self)
        try await it.rollBack(a0, of: a1, if: a2)
    }

    static func use68(it: Store, a0: String, a1: Bool, a2: ReadConsistency, a3: Backups.Progress?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.saveSnapshot(to: a0, withChunks: a1, consistency: a2, progress: a3))
        v0.isExactly(SnapshotSummary.self)
        let v1 = read(try await it.saveSnapshot(to: a0))
        v1.isExactly(SnapshotSummary.self)
    }

    static func use69(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.scrub(a0)
    }

    static func use70(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.scrubResult(of: a0))
        v0.isExactly(ScrubResult.self)
    }

    static func use71(it: Store, a0: String, a1: String, a2: String, a3: ModelAlias.Condition?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.setAlias(a0, of: a1, to: a2, if: a3))
        v0.isExactly(ModelEvent.self)
        let v1 = read(try await it.setAlias(a0, of: a1, to: a2))
        v1.isExactly(ModelEvent.self)
        try await it.setAlias(a0, of: a1, to: a2, if: a3)
    }

    static func use72(it: Store, a0: BackupSchedule, a1: String, a2: Bool, a3: Bool) async throws(HoldfastError) {
        let v0 = read(try await it.setBackupSchedule(a0, of: a1, removing: a2, isDryRun: a3))
        v0.isExactly([BackupSummary].self)
        let v1 = read(try await it.setBackupSchedule(a0, of: a1))
        v1.isExactly([BackupSummary].self)
    }

    static func use73(it: Store, a0: UInt64, a1: String) async throws(HoldfastError) {
        try await it.setQuota(a0, for: a1)
    }

    static func use74(it: Store, a0: AccessRole) async throws(HoldfastError) {
        try await it.setRole(a0)
    }

    static func use75(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.settleNodeOrphans(of: a0)
    }

    static func use76(it: Store, a0: SiteOrphan?, a1: Int) async throws(HoldfastError) {
        let v0 = read(try await it.siteOrphans(after: a0, limit: a1))
        v0.isExactly([SiteOrphan].self)
        let v1 = read(try await it.siteOrphans())
        v1.isExactly([SiteOrphan].self)
    }

    static func use77(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.siteStatus())
        v0.isExactly(SiteStatus.self)
    }

    static func use78(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.status())
        v0.isExactly(ClusterStatus.self)
    }

    static func use79(it: Store, a0: String) async throws(HoldfastError) {
        let v0 = read(try await it.suspendToken(a0))
        v0.isExactly(TokenInfo.self)
        try await it.suspendToken(a0)
    }

    static func use80(it: Store) async throws(HoldfastError) {
        try await it.switchOverSite()
    }

    static func use81(it: Store, a0: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.tokens(consistency: a0))
        v0.isExactly([TokenInfo].self)
        let v1 = read(try await it.tokens())
        v1.isExactly([TokenInfo].self)
    }

    static func use82(it: Store, a0: Transaction) async throws(HoldfastError) {
        let v0 = read(try await it.transaction(a0))
        v0.isExactly(TransactionResult.self)
    }

    static func use83(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.transferLeadership(to: a0)
    }

    static func use84(it: Store, a0: ModelReference) async throws(HoldfastError) {
        let v0 = read(try await it.undeleteModel(a0))
        v0.isExactly([String].self)
        try await it.undeleteModel(a0)
    }

    static func use85(it: Store, a0: String, a1: (inout ModelPolicy) throws(HoldfastError) -> Void)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.updatePolicy(for: a0, a1))
        v0.isExactly(ModelPolicy.self)
        try await it.updatePolicy(for: a0, a1)
    }

    static func use86(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.uploads())
        v0.isExactly([UploadStatus].self)
    }

    static func use87(it: Store, a0: ModelReference, a1: (@Sendable (TransferProgress) -> Void)?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.verify(a0, progress: a1))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.verify(a0))
        v1.isExactly(PullResult.self)
    }

    static func use88(it: Store, a0: Store?) async throws(HoldfastError) {
        let v0 = read(try await it.verifyAudit(with: a0))
        v0.isExactly(AuditVerification.self)
    }

    static func use89(
        it: Store, a0: ModelReference, a1: [UInt8]?, a2: [ModelSigner], a3: [String],
        a4: (@Sendable (TransferProgress) -> Void)?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.verifySignature(of: a0, signature: a1, signers: a2, ignoring: a3, progress: a4))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.verifySignature(of: a0))
        v1.isExactly(PullResult.self)
    }

    static func use90(it: Store, a0: UInt64?, a1: (@Sendable (Double) -> Void)?) async throws(HoldfastError) {
        let v0 = read(try await it.verifySite(chunks: a0, progress: a1))
        v0.isExactly(SiteVerification.self)
        let v1 = read(try await it.verifySite())
        v1.isExactly(SiteVerification.self)
    }

    static func use91(it: Store, a0: KeyScope, a1: Revision?) {
        let v0 = read(it.watch(a0, from: a1))
        v0.isExactly(ChangeSequence.self)
        let v1 = read(it.watch(a0))
        v1.isExactly(ChangeSequence.self)
    }

    static func use92(it: Store, a0: String, a1: Revision?, a2: ReadConsistency) {
        let v0 = read(it.watch(model: a0, from: a1, consistency: a2))
        v0.isExactly(ModelEventSequence.self)
        let v1 = read(it.watch(model: a0))
        v1.isExactly(ModelEventSequence.self)
    }

    static func use93(it: Store, a0: Int) {
        let v0 = read(it.withTimeout(milliseconds: a0))
        v0.isExactly(Store.self)
    }
}

private enum UsesSurvivorReport {
    static func use0(it: inout SurvivorReport) {
        let _: any Equatable.Type = SurvivorReport.self
        let _: any Hashable.Type = SurvivorReport.self
        let _: any Sendable.Type = SurvivorReport.self
        write(&it.cluster).isExactly(String.self)
        write(&it.confirmedRevision).isExactly(Revision.self)
        write(&it.endpoint).isExactly(String.self)
        write(&it.lackingModels).isExactly([String].self)
        write(&it.lastIndex).isExactly(UInt64.self)
        write(&it.lastTerm).isExactly(UInt64.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.node).isExactly(UInt64.self)
        write(&it.others).isExactly([UInt64].self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.unconfirmedEntries).isExactly(UInt64.self)
        write(&it.unconfirmedModels).isExactly([String].self)
    }
}

private enum UsesTensor {
    static func use0(it: inout Tensor) {
        let _: any Sendable.Type = Tensor.self
        let v0 = read(it.info)
        v0.isExactly(TensorInfo.self)
    }

    static func use1(it: Tensor) {
        let v0 = read(it.summary())
        v0.isExactly(TensorSummary?.self)
    }

    static func use2<R>(it: Tensor, a0: (UnsafeRawBufferPointer) throws -> R) rethrows {
        let v0 = read(try it.withBytes(a0))
        v0.isExactly(R.self)
    }
}

private enum UsesTensorInfo {
    static func use0(it: inout TensorInfo) {
        let _: any Equatable.Type = TensorInfo.self
        let _: any Hashable.Type = TensorInfo.self
        let _: any Sendable.Type = TensorInfo.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.dtype).isExactly(String.self)
        write(&it.file).isExactly(String.self)
        write(&it.name).isExactly(String.self)
        write(&it.shape).isExactly([UInt64].self)
    }

    static func use1(a0: String, a1: String, a2: [UInt64], a3: UInt64, a4: String) {
        let v0 = read(TensorInfo(name: a0, dtype: a1, shape: a2, bytes: a3, file: a4))
        v0.isExactly(TensorInfo.self)
    }
}

private enum UsesTensorSummary {
    static func use0(it: inout TensorSummary) {
        let _: any Equatable.Type = TensorSummary.self
        let _: any Hashable.Type = TensorSummary.self
        let _: any Sendable.Type = TensorSummary.self
        let v0 = read(it.elements)
        v0.isExactly(UInt64.self)
        let v1 = read(it.infinite)
        v1.isExactly(UInt64.self)
        let v2 = read(it.maximum)
        v2.isExactly(Double?.self)
        let v3 = read(it.mean)
        v3.isExactly(Double?.self)
        let v4 = read(it.minimum)
        v4.isExactly(Double?.self)
        let v5 = read(it.notANumber)
        v5.isExactly(UInt64.self)
    }
}

private enum UsesToken {
    static func use0(it: inout Token) {
        let _: any CustomReflectable.Type = Token.self
        let _: any CustomStringConvertible.Type = Token.self
        let _: any Equatable.Type = Token.self
        let _: any Hashable.Type = Token.self
        let _: any Sendable.Type = Token.self
        let v0 = read(it.customMirror)
        v0.isExactly(Mirror.self)
        let v1 = read(it.description)
        v1.isExactly(String.self)
        let v2 = read(it.id)
        v2.isExactly(String.self)
        let v3 = read(it.kind)
        v3.isExactly(Token.Kind.self)
        let v4 = read(it.text)
        v4.isExactly(String.self)
    }

    static func use1() throws(HoldfastError) {
        let v0 = read(try Token.find())
        v0.isExactly([Token].self)
    }

    static func use2() throws(HoldfastError) {
        let v0 = read(try Token.fromEnvironment())
        v0.isExactly([Token]?.self)
    }

    static func use3(a0: String) throws(HoldfastError) {
        let v0 = read(try Token(a0))
        v0.isExactly(Token.self)
    }

    static func use4(a0: String, a1: String) throws(HoldfastError) {
        let v0 = read(try Token.list(a0, from: a1))
        v0.isExactly([Token].self)
    }

    static func use5(it: Token, a0: [UInt8]) throws(HoldfastError) {
        let v0 = read(try it.trusting(certificate: a0))
        v0.isExactly(Token.self)
    }
}

private enum UsesTokenDotKind {
    static func use0(it: inout Token.Kind) {
        let _: any CaseIterable.Type = Token.Kind.self
        let _: any Equatable.Type = Token.Kind.self
        let _: any Hashable.Type = Token.Kind.self
        let _: any RawRepresentable.Type = Token.Kind.self
        let _: any Sendable.Type = Token.Kind.self
        _ = Token.Kind(rawValue: it.rawValue)
        switch it {
        case .client: break
        case .enrolment: break
        case .join: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(Token.Kind(rawValue: a0))
        v0.isExactly(Token.Kind?.self)
    }
}

private enum UsesTokenInfo {
    static func use0(it: inout TokenInfo) {
        let _: any Decodable.Type = TokenInfo.self
        let _: any Encodable.Type = TokenInfo.self
        let _: any Equatable.Type = TokenInfo.self
        let _: any Hashable.Type = TokenInfo.self
        let _: any Sendable.Type = TokenInfo.self
        write(&it.createdMilliseconds).isExactly(UInt64.self)
        write(&it.expiresMilliseconds).isExactly(UInt64?.self)
        write(&it.id).isExactly(String.self)
        write(&it.isLocal).isExactly(Bool.self)
        write(&it.keys).isExactly([String].self)
        write(&it.kind).isExactly(String.self)
        write(&it.models).isExactly([String].self)
        write(&it.name).isExactly(String.self)
        write(&it.role).isExactly(String.self)
        write(&it.state).isExactly(TokenInfo.State.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try TokenInfo(from: a0))
        v0.isExactly(TokenInfo.self)
    }
}

private enum UsesTokenInfoDotState {
    static func use0(it: inout TokenInfo.State) {
        let _: any Decodable.Type = TokenInfo.State.self
        let _: any Encodable.Type = TokenInfo.State.self
        let _: any Equatable.Type = TokenInfo.State.self
        let _: any Hashable.Type = TokenInfo.State.self
        let _: any RawRepresentable.Type = TokenInfo.State.self
        let _: any Sendable.Type = TokenInfo.State.self
        _ = TokenInfo.State(rawValue: it.rawValue)
        switch it {
        case .active: break
        case .expired: break
        case .revoked: break
        case .suspended: break
        case .used: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(TokenInfo.State(rawValue: a0))
        v0.isExactly(TokenInfo.State?.self)
    }
}

private enum UsesTransaction {
    static func use0(it: inout Transaction) {
        let _: any Equatable.Type = Transaction.self
        let _: any Hashable.Type = Transaction.self
        let _: any Sendable.Type = Transaction.self
        write(&it.compare).isExactly([Transaction.Compare].self)
        write(&it.otherwise).isExactly([Transaction.Operation].self)
        write(&it.then).isExactly([Transaction.Operation].self)
    }

    static func use1(a0: [Transaction.Compare], a1: [Transaction.Operation], a2: [Transaction.Operation]) {
        let v0 = read(Transaction(compare: a0, then: a1, otherwise: a2))
        v0.isExactly(Transaction.self)
        let v1 = read(Transaction(then: a1))
        v1.isExactly(Transaction.self)
    }
}

private enum UsesTransactionDotCompare {
    static func use0(it: inout Transaction.Compare) {
        let _: any Equatable.Type = Transaction.Compare.self
        let _: any Hashable.Type = Transaction.Compare.self
        let _: any Sendable.Type = Transaction.Compare.self
        write(&it.key).isExactly(Key.self)
        write(&it.relation).isExactly(Transaction.Compare.Relation.self)
        write(&it.target).isExactly(Transaction.Compare.Target.self)
    }

    static func use1(a0: Key, a1: Transaction.Compare.Relation, a2: Transaction.Compare.Target) {
        let v0 = read(Transaction.Compare(a0, a1, a2))
        v0.isExactly(Transaction.Compare.self)
    }
}

private enum UsesTransactionDotCompareDotRelation {
    static func use0(it: inout Transaction.Compare.Relation) {
        let _: any CaseIterable.Type = Transaction.Compare.Relation.self
        let _: any Equatable.Type = Transaction.Compare.Relation.self
        let _: any Hashable.Type = Transaction.Compare.Relation.self
        let _: any RawRepresentable.Type = Transaction.Compare.Relation.self
        let _: any Sendable.Type = Transaction.Compare.Relation.self
        _ = Transaction.Compare.Relation(rawValue: it.rawValue)
        switch it {
        case .equal: break
        case .greater: break
        case .less: break
        case .notEqual: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(Transaction.Compare.Relation(rawValue: a0))
        v0.isExactly(Transaction.Compare.Relation?.self)
    }
}

private enum UsesTransactionDotCompareDotTarget {
    static func use0(it: inout Transaction.Compare.Target) {
        let _: any Equatable.Type = Transaction.Compare.Target.self
        let _: any Hashable.Type = Transaction.Compare.Target.self
        let _: any Sendable.Type = Transaction.Compare.Target.self
        switch it {
        case .createRevision(let a0):
            let v0 = read(a0)
            v0.isExactly(Revision.self)
            _ = Transaction.Compare.Target.createRevision(a0)
        case .lastChange(let a0):
            let v1 = read(a0)
            v1.isExactly(Revision.self)
            _ = Transaction.Compare.Target.lastChange(a0)
        case .revision(let a0):
            let v2 = read(a0)
            v2.isExactly(Revision.self)
            _ = Transaction.Compare.Target.revision(a0)
        case .value(let a0):
            let v3 = read(a0)
            v3.isExactly([UInt8].self)
            _ = Transaction.Compare.Target.value(a0)
        case .version(let a0):
            let v4 = read(a0)
            v4.isExactly(UInt64.self)
            _ = Transaction.Compare.Target.version(a0)
        }
    }
}

private enum UsesTransactionDotOperation {
    static func use0(it: inout Transaction.Operation) {
        let _: any Equatable.Type = Transaction.Operation.self
        let _: any Hashable.Type = Transaction.Operation.self
        let _: any Sendable.Type = Transaction.Operation.self
        switch it {
        case .delete(let a0):
            let v0 = read(a0)
            v0.isExactly(KeyScope.self)
            _ = Transaction.Operation.delete(a0)
        case .get(let a0, limit: let a1):
            let v1 = read(a0)
            v1.isExactly(KeyScope.self)
            let v2 = read(a1)
            v2.isExactly(Int.self)
            _ = Transaction.Operation.get(a0, limit: a1)
        case .put(let a0, let a1):
            let v3 = read(a0)
            v3.isExactly(Key.self)
            let v4 = read(a1)
            v4.isExactly([UInt8].self)
            _ = Transaction.Operation.put(a0, a1)
        }
    }
}

private enum UsesTransactionResult {
    static func use0(it: inout TransactionResult) {
        let _: any Equatable.Type = TransactionResult.self
        let _: any Hashable.Type = TransactionResult.self
        let _: any Sendable.Type = TransactionResult.self
        write(&it.answers).isExactly([TransactionResult.Answer].self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.succeeded).isExactly(Bool.self)
    }

    static func use1(a0: Bool, a1: Revision, a2: [TransactionResult.Answer]) {
        let v0 = read(TransactionResult(succeeded: a0, revision: a1, answers: a2))
        v0.isExactly(TransactionResult.self)
    }
}

private enum UsesTransactionResultDotAnswer {
    static func use0(it: inout TransactionResult.Answer) {
        let _: any Equatable.Type = TransactionResult.Answer.self
        let _: any Hashable.Type = TransactionResult.Answer.self
        let _: any Sendable.Type = TransactionResult.Answer.self
        switch it {
        case .deleted(let a0):
            let v0 = read(a0)
            v0.isExactly(Int.self)
            _ = TransactionResult.Answer.deleted(a0)
        case .keys(let a0):
            let v1 = read(a0)
            v1.isExactly(KeyList.self)
            _ = TransactionResult.Answer.keys(a0)
        case .put: break
        }
    }
}

private enum UsesTransferProgress {
    static func use0(it: inout TransferProgress) {
        let _: any Equatable.Type = TransferProgress.self
        let _: any Hashable.Type = TransferProgress.self
        let _: any Sendable.Type = TransferProgress.self
        write(&it.doneBytes).isExactly(UInt64.self)
        write(&it.phase).isExactly(TransferProgress.Phase.self)
        write(&it.presentBytes).isExactly(UInt64.self)
        write(&it.totalBytes).isExactly(UInt64.self)
    }

    static func use1(a0: UInt64, a1: UInt64, a2: UInt64, a3: TransferProgress.Phase) {
        let v0 = read(TransferProgress(doneBytes: a0, totalBytes: a1, presentBytes: a2, phase: a3))
        v0.isExactly(TransferProgress.self)
        let v1 = read(TransferProgress(doneBytes: a0, totalBytes: a1))
        v1.isExactly(TransferProgress.self)
    }
}

private enum UsesTransferProgressDotPhase {
    static func use0(it: inout TransferProgress.Phase) {
        let _: any Equatable.Type = TransferProgress.Phase.self
        let _: any Hashable.Type = TransferProgress.Phase.self
        let _: any Sendable.Type = TransferProgress.Phase.self
        switch it {
        case .comparing: break
        case .moving: break
        case .placing: break
        case .publishing: break
        }
    }
}

private enum UsesUploadStatus {
    static func use0(it: inout UploadStatus) {
        let _: any Decodable.Type = UploadStatus.self
        let _: any Encodable.Type = UploadStatus.self
        let _: any Equatable.Type = UploadStatus.self
        let _: any Hashable.Type = UploadStatus.self
        let _: any Sendable.Type = UploadStatus.self
        write(&it.chunks).isExactly(Int.self)
        write(&it.name).isExactly(String.self)
        write(&it.touchedMilliseconds).isExactly(UInt64.self)
        write(&it.upload).isExactly(String.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: any Decoder) throws {
        let v0 = read(try UploadStatus(from: a0))
        v0.isExactly(UploadStatus.self)
    }

    static func use2(a0: String, a1: String, a2: String?, a3: Int, a4: UInt64) {
        let v0 = read(UploadStatus(upload: a0, name: a1, version: a2, chunks: a3, touchedMilliseconds: a4))
        v0.isExactly(UploadStatus.self)
    }
}
