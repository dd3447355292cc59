internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

// What a member is made with.
extension Member {
    static func raft(_ stores: MemberStores, _ configuration: NodeConfiguration) -> Raft {
        var raft = RaftConfiguration(id: stores.directory.identity.node)
        raft.electionTicks = max(2, configuration.electionMilliseconds / configuration.heartbeatMilliseconds)
        raft.heartbeatTicks = 1
        raft.termSpread = 1 << 16
        raft.seed = UInt64.random(in: 0...(.max))
        raft.entryBytesMax = stores.log.entryBytesMax
        var start = stores.start
        // No node campaigns earlier than this. For a slow member, `StartCheck` waits longer.
        start.recallTicks = raft.electionTicks
        return Raft(configuration: raft, start: start)
    }
}

extension Engine.Settings {
    init(_ configuration: NodeConfiguration) {
        self.init()
        logEntriesMax = UInt64(configuration.logEntriesMax)
        absenceMax = UInt64(configuration.absenceMilliseconds) * 1_000_000
        flushBytes = UInt64(configuration.flushBytes)
    }
}

extension ChunkOptions {
    init(
        _ configuration: NodeConfiguration, _ space: SpaceWatch, in directory: DataDirectory, _ state: MemberState,
        _ peers: Peers, _ link: BucketLink, threads: Int
    ) {
        let node = directory.identity.node
        self.init(roomRefusal: { space.refusal(ofChunk: $0) }, isFull: { space.report.isFull })
        form = { [wanted = configuration.convertsChunks ? configuration.chunkForm : nil] in
            guard wanted == .packed else { return wanted }
            // An older build would take a packed chunk for missing. The seal keeps it from opening the directory.
            let isActive = state.now.featureVersion >= FeatureVersion.fourth
            return isActive && directory.formatVersion >= FeatureVersion.fourth ? wanted : nil
        }
        (writerThreads, readerThreads) = (max(writerThreads, 2 * threads), max(readerThreads, threads))
        hasLocalReaders = configuration.isEmbedded
        lookAtDisk = { space.measureNow() }
        (bucket, cacheBytes, roomBytes) = (link, configuration.cacheBytes, { space.roomBytes })
        othersHaveRoom = { await OtherDisks(of: state.now.members, besides: node, through: peers).haveRoom }
        uploadIdleMilliseconds = UInt64(max(configuration.uploadIdleMilliseconds, 0))
        sweepMilliseconds = UInt64(max(configuration.sweepMilliseconds, 1))
    }
}
