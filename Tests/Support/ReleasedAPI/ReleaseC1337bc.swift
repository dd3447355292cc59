// Every public declaration of the release c1337bc, as Tests/Released/name-declarations wrote it.
// If this file does not compile, a user's program does not either. Mend the library, and not this file.
// The exceptions of Docs/Changelog.md are edited in: three switches have a `default`, and two patterns are left out.

import CoreMetrics
import Holdfast
import Logging
import ServiceLifecycle

@available(*, deprecated)
private enum UsesChange {
    static func use0(it: inout Change) {
        let _: any Equatable.Type = Change.self
        let _: any Hashable.Type = Change.self
        let _: any Sendable.Type = Change.self
        write(&it.keyValue).isExactly(KeyValue.self)
        write(&it.kind).isExactly(Change.Kind.self)
    }

    static func use1(a0: Change.Kind, a1: KeyValue) {
        let v0 = read(Change(kind: a0, keyValue: a1))
        v0.isExactly(Change.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesChangeSequenceDotAsyncIterator {
    static func use0(it: inout ChangeSequence.AsyncIterator) {
        let _: any AsyncIteratorProtocol.Type = ChangeSequence.AsyncIterator.self
    }

    static func use1(it: inout ChangeSequence.AsyncIterator) async throws {
        let v0 = read(try await it.next())
        v0.isExactly(Change?.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesClusterStatus {
    static func use0(it: inout ClusterStatus) {
        let _: any Equatable.Type = ClusterStatus.self
        let _: any Hashable.Type = ClusterStatus.self
        let _: any Sendable.Type = ClusterStatus.self
        write(&it.cluster).isExactly(String.self)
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
}

@available(*, deprecated)
private enum UsesClusterStatusDotNode {
    static func use0(it: inout ClusterStatus.Node) {
        let _: any Equatable.Type = ClusterStatus.Node.self
        let _: any Hashable.Type = ClusterStatus.Node.self
        let _: any Sendable.Type = ClusterStatus.Node.self
        write(&it.applied).isExactly(UInt64.self)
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
    }

    static func use1(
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

@available(*, deprecated)
private enum UsesClusterStatusDotNodeDotRole {
    static func use0(it: inout ClusterStatus.Node.Role) {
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

@available(*, deprecated)
private enum UsesHoldfast {
    static func use0() {
        Exactly<Revision>().isExactly(UInt64.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesHoldfastNode {
    static func use0(it: inout HoldfastNode) {
        let _: any Sendable.Type = HoldfastNode.self
        let _: any Service.Type = HoldfastNode.self
        let v0 = read(it.endpoint)
        v0.isExactly(String?.self)
        let v1 = read(it.id)
        v1.isExactly(UInt64?.self)
        let v2 = read(it.store)
        v2.isExactly(Store.self)
    }

    static func use1(it: HoldfastNode) async {
        let v0 = read(await it.failure())
        v0.isExactly(HoldfastError?.self)
    }

    static func use2(a0: String, a1: UInt64, a2: String, a3: [UInt64: String], a4: String) throws(HoldfastError) {
        let v0 = read(try HoldfastNode.format(directory: a0, id: a1, cluster: a2, members: a3, token: a4))
        v0.isExactly(String.self)
        let v1 = read(try HoldfastNode.format(directory: a0, id: a1, cluster: a2, members: a3))
        v1.isExactly(String.self)
    }

    static func use3(a0: String, a1: UInt64?, a2: [String], a3: String?, a4: Logger) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.format(directory: a0, id: a1, joining: a2, listen: a3, logger: a4))
        v0.isExactly(UInt64.self)
        let v1 = read(try await HoldfastNode.format(directory: a0, joining: a2, logger: a4))
        v1.isExactly(UInt64.self)
        try await HoldfastNode.format(directory: a0, id: a1, joining: a2, listen: a3, logger: a4)
    }

    static func use4(a0: NodeConfiguration, a1: Logger, a2: (any MetricsFactory)?) throws(HoldfastError) {
        let v0 = read(try HoldfastNode(a0, logger: a1, metrics: a2))
        v0.isExactly(HoldfastNode.self)
        let v1 = read(try HoldfastNode(a0, logger: a1))
        v1.isExactly(HoldfastNode.self)
    }

    static func use5(a0: String) throws(HoldfastError) {
        let v0 = read(try HoldfastNode.inspectSnapshot(at: a0))
        v0.isExactly(SnapshotSummary.self)
    }

    static func use6(a0: String, a1: String?, a2: Logger) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.recover(directory: a0, listen: a1, logger: a2))
        v0.isExactly(RecoveredCluster.self)
        let v1 = read(try await HoldfastNode.recover(directory: a0, logger: a2))
        v1.isExactly(RecoveredCluster.self)
    }

    static func use7(a0: String, a1: String, a2: UInt64, a3: String, a4: String?) throws(HoldfastError) {
        let v0 = read(try HoldfastNode.restoreSnapshot(at: a0, directory: a1, id: a2, endpoint: a3, cluster: a4))
        v0.isExactly(SnapshotSummary.self)
        let v1 = read(try HoldfastNode.restoreSnapshot(at: a0, directory: a1, id: a2, endpoint: a3))
        v1.isExactly(SnapshotSummary.self)
    }

    static func use8(it: HoldfastNode) async throws {
        try await it.run()
    }

    static func use9(it: HoldfastNode) async throws(HoldfastError) {
        try await it.start()
    }

    static func use10(it: HoldfastNode) async {
        await it.stop()
    }

    static func use11(a0: String, a1: Logger) async throws(HoldfastError) {
        let v0 = read(try await HoldfastNode.survey(directory: a0, logger: a1))
        v0.isExactly(SurvivorReport.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesKeyScope {
    static func use0(it: inout KeyScope) {
        let _: any Equatable.Type = KeyScope.self
        let _: any Hashable.Type = KeyScope.self
        let _: any Sendable.Type = KeyScope.self
        switch it {
        case .key(let a0):
            let v0 = read(a0)
            v0.isExactly(Key.self)
            _ = KeyScope.key(a0)
        case .prefix(let a0):
            let v1 = read(a0)
            v1.isExactly(Key.self)
            _ = KeyScope.prefix(a0)
        case .range(from: let a0, below: let a1):
            let v2 = read(a0)
            v2.isExactly(Key.self)
            let v3 = read(a1)
            v3.isExactly(Key.self)
            _ = KeyScope.range(from: a0, below: a1)
        default: break
        }
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesLinkPace {
    static func use0(it: inout LinkPace) {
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
}

@available(*, deprecated)
private enum UsesLinkPaceDotWindow {
    static func use0(it: inout LinkPace.Window) {
        let _: any Equatable.Type = LinkPace.Window.self
        let _: any Sendable.Type = LinkPace.Window.self
        write(&it.belowMinute).isExactly(Int.self)
        write(&it.bytesPerSecond).isExactly(UInt64?.self)
        write(&it.fromMinute).isExactly(Int.self)
    }

    static func use1(a0: Int, a1: Int, a2: UInt64?) {
        let v0 = read(LinkPace.Window(fromMinute: a0, belowMinute: a1, bytesPerSecond: a2))
        v0.isExactly(LinkPace.Window.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

    static func use2(it: Model, a0: String, a1: String?) async throws(HoldfastError) {
        let v0 = read(try await it.tensor(a0, in: a1))
        v0.isExactly(Tensor.self)
        let v1 = read(try await it.tensor(a0))
        v1.isExactly(Tensor.self)
    }
}

@available(*, deprecated)
private enum UsesModelFile {
    static func use0(it: inout ModelFile) {
        let _: any Equatable.Type = ModelFile.self
        let _: any Hashable.Type = ModelFile.self
        let _: any Sendable.Type = ModelFile.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.path).isExactly(String.self)
        write(&it.sha256).isExactly(String.self)
    }

    static func use1(a0: String, a1: UInt64, a2: String) {
        let v0 = read(ModelFile(path: a0, bytes: a1, sha256: a2))
        v0.isExactly(ModelFile.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesModelVersion {
    static func use0(it: inout ModelVersion) {
        let _: any Equatable.Type = ModelVersion.self
        let _: any Hashable.Type = ModelVersion.self
        let _: any Sendable.Type = ModelVersion.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.chunks).isExactly(Int.self)
        write(&it.files).isExactly(Int.self)
        write(&it.name).isExactly(String.self)
        write(&it.publishedMilliseconds).isExactly(UInt64.self)
        write(&it.retired).isExactly(Bool.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.root).isExactly(String.self)
        write(&it.version).isExactly(String.self)
    }

    static func use1(
        a0: String, a1: String, a2: String, a3: Revision, a4: UInt64, a5: Int, a6: Int, a7: UInt64, a8: Bool
    ) {
        let v0 = read(
            ModelVersion(
                name: a0, version: a1, root: a2, revision: a3, bytes: a4, files: a5, chunks: a6,
                publishedMilliseconds: a7, retired: a8))
        v0.isExactly(ModelVersion.self)
    }
}

@available(*, deprecated)
private enum UsesNodeConfiguration {
    static func use0(it: inout NodeConfiguration) {
        let _: any Sendable.Type = NodeConfiguration.self
        write(&it.absenceMilliseconds).isExactly(Int.self)
        write(&it.allowPlaintext).isExactly(Bool.self)
        write(&it.electionMilliseconds).isExactly(Int.self)
        write(&it.featureVersionMax).isExactly(Int?.self)
        write(&it.heartbeatMilliseconds).isExactly(Int.self)
        write(&it.kind).isExactly(NodeConfiguration.Kind.self)
        write(&it.listen).isExactly(String?.self)
        write(&it.logBytesMax).isExactly(Int.self)
        write(&it.logEntriesMax).isExactly(Int.self)
        write(&it.rowCacheBytes).isExactly(Int.self)
        write(&it.scrubBytesPerSecond).isExactly(Int.self)
        write(&it.scrubMilliseconds).isExactly(Int.self)
        write(&it.snapshotBytesPerSecond).isExactly(Int.self)
        write(&it.sweepMilliseconds).isExactly(Int.self)
        write(&it.timeoutMilliseconds).isExactly(Int.self)
        write(&it.uploadIdleMilliseconds).isExactly(Int.self)
    }

    static func use1(a0: NodeConfiguration.Kind) {
        let v0 = read(NodeConfiguration(a0))
        v0.isExactly(NodeConfiguration.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesPullResult {
    static func use0(it: inout PullResult) {
        let _: any Equatable.Type = PullResult.self
        let _: any Hashable.Type = PullResult.self
        let _: any Sendable.Type = PullResult.self
        write(&it.files).isExactly([ModelFile].self)
        write(&it.model).isExactly(ModelVersion.self)
    }

    static func use1(a0: ModelVersion, a1: [ModelFile]) {
        let v0 = read(PullResult(model: a0, files: a1))
        v0.isExactly(PullResult.self)
    }
}

@available(*, deprecated)
private enum UsesPushOptions {
    static func use0(it: inout PushOptions) {
        let _: any Sendable.Type = PushOptions.self
        write(&it.rateLimitBytesPerSecond).isExactly(UInt64?.self)
        write(&it.upload).isExactly(String?.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: String?, a1: String?, a2: UInt64?) {
        let v0 = read(PushOptions(version: a0, upload: a1, rateLimitBytesPerSecond: a2))
        v0.isExactly(PushOptions.self)
        let v1 = read(PushOptions())
        v1.isExactly(PushOptions.self)
    }
}

@available(*, deprecated)
private enum UsesPushResult {
    static func use0(it: inout PushResult) {
        let _: any Equatable.Type = PushResult.self
        let _: any Hashable.Type = PushResult.self
        let _: any Sendable.Type = PushResult.self
        write(&it.model).isExactly(ModelVersion.self)
        write(&it.newBytes).isExactly(UInt64.self)
        write(&it.upload).isExactly(String.self)
    }

    static func use1(a0: ModelVersion, a1: UInt64, a2: String) {
        let v0 = read(PushResult(model: a0, newBytes: a1, upload: a2))
        v0.isExactly(PushResult.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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
        write(&it.node).isExactly(UInt64.self)
        write(&it.rowsBad).isExactly(Bool.self)
    }
}

@available(*, deprecated)
private enum UsesSiteDrillResult {
    static func use0(it: inout SiteDrillResult) {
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
}

@available(*, deprecated)
private enum UsesSiteObjection {
    static func use0(it: inout SiteObjection) {
        let _: any Equatable.Type = SiteObjection.self
        let _: any Sendable.Type = SiteObjection.self
        write(&it.code).isExactly(SiteObjection.Code.self)
        write(&it.text).isExactly(String.self)
    }

    static func use1(a0: SiteStatus, a1: ClusterStatus) {
        let v0 = read(SiteObjection.all(a0, a1))
        v0.isExactly([SiteObjection].self)
    }
}

@available(*, deprecated)
private enum UsesSiteObjectionDotCode {
    static func use0(it: inout SiteObjection.Code) {
        let _: any CaseIterable.Type = SiteObjection.Code.self
        let _: any Equatable.Type = SiteObjection.Code.self
        let _: any Hashable.Type = SiteObjection.Code.self
        let _: any RawRepresentable.Type = SiteObjection.Code.self
        let _: any Sendable.Type = SiteObjection.Code.self
        _ = SiteObjection.Code(rawValue: it.rawValue)
        switch it {
        case .diskFull: break
        case .diverged: break
        case .drill: break
        case .incomplete: break
        case .lossUnknown: break
        case .missing: break
        case .node: break
        case .paused: break
        case .primaryAnswers: break
        case .reseedRequired: break
        case .role: break
        }
    }

    static func use1(a0: String) {
        let v0 = read(SiteObjection.Code(rawValue: a0))
        v0.isExactly(SiteObjection.Code?.self)
    }
}

@available(*, deprecated)
private enum UsesSiteOrphan {
    static func use0(it: inout SiteOrphan) {
        let _: any Equatable.Type = SiteOrphan.self
        let _: any Sendable.Type = SiteOrphan.self
        write(&it.changes).isExactly([SiteOrphan.Change].self)
        write(&it.epoch).isExactly(UInt64.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rewind).isExactly(UInt64.self)
        write(&it.undoneMilliseconds).isExactly(UInt64.self)
    }
}

@available(*, deprecated)
private enum UsesSiteOrphanDotChange {
    static func use0(it: inout SiteOrphan.Change) {
        let _: any Equatable.Type = SiteOrphan.Change.self
        let _: any Sendable.Type = SiteOrphan.Change.self
        _ = SiteOrphan.Change.delete(String())
        _ = SiteOrphan.Change.retired(name: String(), version: String())
        switch it {
        case .published(let a0):
            let v1 = read(a0)
            v1.isExactly(ModelVersion.self)
            _ = SiteOrphan.Change.published(a0)
        case .put(let a0, let a1):
            let v2 = read(a0)
            v2.isExactly(Key.self)
            let v3 = read(a1)
            v3.isExactly([UInt8].self)
            _ = SiteOrphan.Change.put(a0, a1)
        default: break
        }
    }
}

@available(*, deprecated)
private enum UsesSiteStatus {
    static func use0(it: inout SiteStatus) {
        let _: any Equatable.Type = SiteStatus.self
        let _: any Sendable.Type = SiteStatus.self
        write(&it.epoch).isExactly(UInt64.self)
        write(&it.epochSeen).isExactly(UInt64.self)
        let v0 = read(it.fencing)
        v0.isExactly(String.self)
        write(&it.isFrozen).isExactly(Bool.self)
        write(&it.lastDrill).isExactly(SiteDrillResult?.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.link).isExactly(SiteStatus.Link.self)
        write(&it.missingBytes).isExactly(UInt64?.self)
        write(&it.missingEntries).isExactly(UInt64?.self)
        write(&it.pace).isExactly(LinkPace.self)
        write(&it.peer).isExactly([String].self)
        write(&it.peerRevision).isExactly(Revision?.self)
        write(&it.rateBytesPerSecond).isExactly(UInt64?.self)
        write(&it.recoveryPointSeconds).isExactly(Double?.self)
        write(&it.retentionHeadroomBytes).isExactly(UInt64?.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.role).isExactly(SiteStatus.Role.self)
        write(&it.seeding).isExactly(SiteStatus.Seeding?.self)
    }
}

@available(*, deprecated)
private enum UsesSiteStatusDotLink {
    static func use0(it: inout SiteStatus.Link) {
        let _: any CaseIterable.Type = SiteStatus.Link.self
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

@available(*, deprecated)
private enum UsesSiteStatusDotRole {
    static func use0(it: inout SiteStatus.Role) {
        let _: any CaseIterable.Type = SiteStatus.Role.self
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

@available(*, deprecated)
private enum UsesSiteStatusDotSeeding {
    static func use0(it: inout SiteStatus.Seeding) {
        let _: any Equatable.Type = SiteStatus.Seeding.self
        let _: any Sendable.Type = SiteStatus.Seeding.self
        write(&it.bytes).isExactly(UInt64.self)
        write(&it.changedRanges).isExactly(UInt64.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rows).isExactly(UInt64.self)
        write(&it.sameRanges).isExactly(UInt64.self)
    }
}

@available(*, deprecated)
private enum UsesSiteVerification {
    static func use0(it: inout SiteVerification) {
        let _: any Equatable.Type = SiteVerification.self
        let _: any Sendable.Type = SiteVerification.self
        write(&it.agreement).isExactly(SiteVerification.Agreement.self)
        write(&it.badChunks).isExactly([String].self)
        write(&it.chunks).isExactly(UInt64.self)
        write(&it.chunksChecked).isExactly(UInt64.self)
        write(&it.firstRevision).isExactly(Revision.self)
        let v0 = read(it.isSound)
        v0.isExactly(Bool.self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.revisionsChecked).isExactly(UInt64.self)
        write(&it.silence).isExactly(String.self)
        write(&it.wrongReason).isExactly(String.self)
        write(&it.wrongRevision).isExactly(Revision?.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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
        write(&it.lineage).isExactly(String.self)
        write(&it.members).isExactly([UInt64].self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.rowBytes).isExactly(UInt64.self)
    }
}

@available(*, deprecated)
private enum UsesStore {
    static func use0(it: inout Store) {
        let _: any Sendable.Type = Store.self
    }

    static func use1(it: Store, a0: String) async throws(HoldfastError) {
        try await it.abortUpload(a0)
    }

    static func use2(it: Store, a0: UInt64, a1: String) async throws(HoldfastError) {
        let v0 = read(try await it.addLearner(a0, endpoint: a1))
        v0.isExactly(ClusterMembers.self)
        try await it.addLearner(a0, endpoint: a1)
    }

    static func use3(it: Store, a0: Revision) async throws(HoldfastError) {
        try await it.compact(through: a0)
    }

    static func use4(it: Store, a0: Key, a1: Revision?) async throws(HoldfastError) {
        let v0 = read(try await it.delete(a0, ifRevision: a1))
        v0.isExactly(Revision?.self)
        let v1 = read(try await it.delete(a0))
        v1.isExactly(Revision?.self)
        try await it.delete(a0, ifRevision: a1)
    }

    static func use5(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.drillSite(chunks: a0))
        v0.isExactly(SiteDrillResult.self)
        let v1 = read(try await it.drillSite())
        v1.isExactly(SiteDrillResult.self)
    }

    static func use6(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.dropSiteOrphans(through: a0)
    }

    static func use7(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.enrollSite())
        v0.isExactly(String.self)
    }

    static func use8(it: Store, a0: [String], a1: String) async throws(HoldfastError) {
        try await it.followSite(at: a0, token: a1)
    }

    static func use9(it: Store, a0: Key, a1: Revision?, a2: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.get(a0, at: a1, consistency: a2))
        v0.isExactly(KeyValue?.self)
        let v1 = read(try await it.get(a0))
        v1.isExactly(KeyValue?.self)
    }

    static func use10(it: Store, a0: UInt64, a1: UInt64) async throws(HoldfastError) {
        try await it.limitSite(bytes: a0, seconds: a1)
    }

    static func use11(it: Store, a0: KeyScope, a1: Int, a2: KeyOrder, a3: Revision?, a4: ReadConsistency)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.list(a0, limit: a1, order: a2, at: a3, consistency: a4))
        v0.isExactly(KeyList.self)
        let v1 = read(try await it.list(a0))
        v1.isExactly(KeyList.self)
    }

    static func use12(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.members())
        v0.isExactly(ClusterMembers.self)
    }

    static func use13(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.metrics())
        v0.isExactly(String.self)
    }

    static func use14(it: Store, a0: ModelReference) async throws(HoldfastError) {
        let v0 = read(try await it.model(a0))
        v0.isExactly(Model.self)
    }

    static func use15(it: Store, a0: String?, a1: ReadConsistency) async throws(HoldfastError) {
        let v0 = read(try await it.models(named: a0, consistency: a1))
        v0.isExactly([ModelVersion].self)
        let v1 = read(try await it.models())
        v1.isExactly([ModelVersion].self)
    }

    static func use16(it: Store, a0: LinkPace) async throws(HoldfastError) {
        try await it.paceSite(a0)
    }

    static func use17(it: Store, a0: Bool) async throws(HoldfastError) {
        try await it.pauseSite(a0)
    }

    static func use18(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.promote(a0))
        v0.isExactly(ClusterMembers.self)
        try await it.promote(a0)
    }

    static func use19(it: Store, a0: Double?) async throws(HoldfastError) {
        try await it.promoteSite(acceptingLossOf: a0)
    }

    static func use20(
        it: Store, a0: ModelReference, a1: String, a2: Bool, a3: ReadConsistency,
        a4: (@Sendable (TransferProgress) -> Void)?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.pull(a0, into: a1, force: a2, consistency: a3, progress: a4))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.pull(a0, into: a1))
        v1.isExactly(PullResult.self)
    }

    static func use21(it: Store, a0: ModelVersion, a1: String, a2: Bool, a3: (@Sendable (TransferProgress) -> Void)?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.pull(a0, into: a1, force: a2, progress: a3))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.pull(a0, into: a1))
        v1.isExactly(PullResult.self)
    }

    static func use22(
        it: Store, a0: String, a1: String, a2: PushOptions, a3: (@Sendable (TransferProgress) -> Void)?,
        a4: (@Sendable (String) -> Void)?
    ) async throws(HoldfastError) {
        let v0 = read(try await it.push(a0, as: a1, options: a2, progress: a3, began: a4))
        v0.isExactly(PushResult.self)
        let v1 = read(try await it.push(a0, as: a1))
        v1.isExactly(PushResult.self)
    }

    static func use23(it: Store, a0: Key, a1: [UInt8], a2: Revision?) async throws(HoldfastError) {
        let v0 = read(try await it.put(a0, a1, ifRevision: a2))
        v0.isExactly(KeyValue.self)
        let v1 = read(try await it.put(a0, a1))
        v1.isExactly(KeyValue.self)
        try await it.put(a0, a1, ifRevision: a2)
    }

    static func use24(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.rebuild(a0)
    }

    static func use25(it: Store) async throws(HoldfastError) {
        try await it.rejoinSite()
    }

    static func use26(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.removeMember(a0))
        v0.isExactly(ClusterMembers.self)
        try await it.removeMember(a0)
    }

    static func use27(it: Store, a0: UInt64, a1: UInt64, a2: String) async throws(HoldfastError) {
        let v0 = read(try await it.replaceMember(a0, with: a1, endpoint: a2))
        v0.isExactly(ClusterMembers.self)
        try await it.replaceMember(a0, with: a1, endpoint: a2)
    }

    static func use28(it: Store, a0: ModelReference) async throws(HoldfastError) {
        try await it.retire(a0)
    }

    static func use29(it: Store, a0: String, a1: Bool) async throws(HoldfastError) {
        let v0 = read(try await it.saveSnapshot(to: a0, withChunks: a1))
        v0.isExactly(SnapshotSummary.self)
        let v1 = read(try await it.saveSnapshot(to: a0))
        v1.isExactly(SnapshotSummary.self)
    }

    static func use30(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.scrub(a0)
    }

    static func use31(it: Store, a0: UInt64) async throws(HoldfastError) {
        let v0 = read(try await it.scrubResult(of: a0))
        v0.isExactly(ScrubResult.self)
    }

    static func use32(it: Store, a0: SiteOrphan?, a1: Int) async throws(HoldfastError) {
        let v0 = read(try await it.siteOrphans(after: a0, limit: a1))
        v0.isExactly([SiteOrphan].self)
        let v1 = read(try await it.siteOrphans())
        v1.isExactly([SiteOrphan].self)
    }

    static func use33(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.siteStatus())
        v0.isExactly(SiteStatus.self)
    }

    static func use34(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.status())
        v0.isExactly(ClusterStatus.self)
    }

    static func use35(it: Store) async throws(HoldfastError) {
        try await it.switchOverSite()
    }

    static func use36(it: Store, a0: Transaction) async throws(HoldfastError) {
        let v0 = read(try await it.transaction(a0))
        v0.isExactly(TransactionResult.self)
    }

    static func use37(it: Store, a0: UInt64) async throws(HoldfastError) {
        try await it.transferLeadership(to: a0)
    }

    static func use38(it: Store) async throws(HoldfastError) {
        let v0 = read(try await it.uploads())
        v0.isExactly([UploadStatus].self)
    }

    static func use39(it: Store, a0: ModelReference, a1: (@Sendable (TransferProgress) -> Void)?)
        async throws(HoldfastError)
    {
        let v0 = read(try await it.verify(a0, progress: a1))
        v0.isExactly(PullResult.self)
        let v1 = read(try await it.verify(a0))
        v1.isExactly(PullResult.self)
    }

    static func use40(it: Store, a0: UInt64?, a1: (@Sendable (Double) -> Void)?) async throws(HoldfastError) {
        let v0 = read(try await it.verifySite(chunks: a0, progress: a1))
        v0.isExactly(SiteVerification.self)
        let v1 = read(try await it.verifySite())
        v1.isExactly(SiteVerification.self)
    }

    static func use41(it: Store, a0: KeyScope, a1: Revision?) {
        let v0 = read(it.watch(a0, from: a1))
        v0.isExactly(ChangeSequence.self)
        let v1 = read(it.watch(a0))
        v1.isExactly(ChangeSequence.self)
    }

    static func use42(it: Store, a0: Int) {
        let v0 = read(it.withTimeout(milliseconds: a0))
        v0.isExactly(Store.self)
    }
}

@available(*, deprecated)
private enum UsesSurvivorReport {
    static func use0(it: inout SurvivorReport) {
        let _: any Equatable.Type = SurvivorReport.self
        let _: any Hashable.Type = SurvivorReport.self
        let _: any Sendable.Type = SurvivorReport.self
        write(&it.cluster).isExactly(String.self)
        write(&it.endpoint).isExactly(String.self)
        write(&it.lackingModels).isExactly([String].self)
        write(&it.lastIndex).isExactly(UInt64.self)
        write(&it.lastTerm).isExactly(UInt64.self)
        write(&it.lineage).isExactly(String.self)
        write(&it.node).isExactly(UInt64.self)
        write(&it.others).isExactly([UInt64].self)
        write(&it.revision).isExactly(Revision.self)
        write(&it.unconfirmedEntries).isExactly(UInt64.self)
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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
        case .revision(let a0):
            let v1 = read(a0)
            v1.isExactly(Revision.self)
            _ = Transaction.Compare.Target.revision(a0)
        case .value(let a0):
            let v2 = read(a0)
            v2.isExactly([UInt8].self)
            _ = Transaction.Compare.Target.value(a0)
        case .version(let a0):
            let v3 = read(a0)
            v3.isExactly(UInt64.self)
            _ = Transaction.Compare.Target.version(a0)
        default: break
        }
    }
}

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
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

@available(*, deprecated)
private enum UsesTransferProgress {
    static func use0(it: inout TransferProgress) {
        let _: any Equatable.Type = TransferProgress.self
        let _: any Hashable.Type = TransferProgress.self
        let _: any Sendable.Type = TransferProgress.self
        write(&it.doneBytes).isExactly(UInt64.self)
        write(&it.totalBytes).isExactly(UInt64.self)
    }

    static func use1(a0: UInt64, a1: UInt64) {
        let v0 = read(TransferProgress(doneBytes: a0, totalBytes: a1))
        v0.isExactly(TransferProgress.self)
    }
}

@available(*, deprecated)
private enum UsesUploadStatus {
    static func use0(it: inout UploadStatus) {
        let _: any Equatable.Type = UploadStatus.self
        let _: any Hashable.Type = UploadStatus.self
        let _: any Sendable.Type = UploadStatus.self
        write(&it.chunks).isExactly(Int.self)
        write(&it.name).isExactly(String.self)
        write(&it.touchedMilliseconds).isExactly(UInt64.self)
        write(&it.upload).isExactly(String.self)
        write(&it.version).isExactly(String?.self)
    }

    static func use1(a0: String, a1: String, a2: String?, a3: Int, a4: UInt64) {
        let v0 = read(UploadStatus(upload: a0, name: a1, version: a2, chunks: a3, touchedMilliseconds: a4))
        v0.isExactly(UploadStatus.self)
    }
}
