import Foundation
import NIOCore
import ReplicaCore
import Testing

@testable import Holdfast
@testable import HoldfastBase

@Suite struct RequestTableTests {
    @Test func `every request has one entry, and every entry a name of its own`() {
        let handlers = RequestTable.handlers
        #expect(Set(handlers.map(\.name)).count == handlers.count)
        let kinds = handlers.map(\.kind).filter { $0 != .call }
        // What is left are answers, and what members tell each other on consensus connections.
        let others: Set<FrameKind> = [
            .call, .success, .failure, .event, .consensus, .logFloor, .snapshotRefused, .memory,
        ]
        #expect(kinds.count == Set(kinds).count)
        #expect(Set(kinds) == Set(FrameKind.allCases).subtracting(others))
        for handler in handlers {
            let isBulk = if case .bulk = handler.place { true } else { false }
            #expect(isBulk == (handler.kind.purpose == .bulk), "\(handler.name)")
        }
    }

    @Test func `only members may ask what changes or judges another node`() {
        let names = RequestTable.handlers.filter { $0.access == .members }.map(\.name)
        #expect(
            Set(names) == [
                "backup.look", "backup.node", "backup.visit", "bucket.node", "bucket.visit", "cluster.forgetProgress",
                "cluster.move",
                "node.address", "node.compare", "node.copies", "node.differs", "node.events",
                "node.feedHash", "node.forgetOrphans", "node.leaving",
                "node.look", "node.needs", "node.position", "node.probe", "node.reaches", "node.seal", "node.vitals",
            ])
    }

    /// What the first release sends. Every later one must read it, so a field that is added is optional, and none goes.
    @Test func `every request of the first release can be read`() throws {
        let zero = Digest.zero.hex
        let model =
            #"{"aliases":["prod"],"bytes":9,"chunks":3,"files":1,"isDeleted":false,"labels":{"a":"b"},"message":"t","name":"m","newBytes":4,"publishedMilliseconds":5,"revision":7,"root":"ab","version":"2"}"#
        let node =
            #"{"applied":4,"commit":5,"complete":true,"completeRevision":3,"endpoint":"h:1","featureVersion":2,"feedHash":"ab","freeBytes":9,"full":false,"id":1,"missingBytes":0,"protocolVersion":1,"quarantined":false,"revision":3,"role":"leader","voteWithheld":false}"#
        let condition = #"{"id":"no-vote","node":1,"severity":"warning","since":5,"text":"It has none."}"#
        let members =
            #"{"addresses":[{"endpoint":"h:1","incarnation":"\#(UploadID(1, 2).hex)","node":1}],"bootstrap":"\#(zero)","cluster":"c","featureVersion":2,"first":[],"lineage":"\#(Lineage(1, 2).hex)","members":{"learners":[],"leavesAutomatically":false,"nextLearners":[],"outgoingVoters":[],"voters":[1]},"nextID":2,"otherSite":"\#(Lineage.zero.hex)","removed":[],"site":{"epoch":1,"lineage":"\#(Lineage(1, 2).hex)","site":"\#(Lineage(3, 4).hex)"}}"#
        let vitals =
            #"{"vitals":[{"diskBytes":9,"diskFreeBytes":8,"diskSeconds":0.5,"isSlow":false,"isSuspected":true,"memoryBytes":3,"memoryBytesMax":4,"node":1,"openFiles":5,"openFilesMax":6,"processorShare":0.25,"processorsMax":1.5,"requestsPerSecond":0.5,"timeMilliseconds":7}]}"#
        let place = #"{"index":2,"revision":1}"#
        let filter = #""filter":{"by":"ci","kind":"read","model":"m","sinceMilliseconds":1}"#
        let events =
            #"{"events":[{"action":"model.push","address":"h:1","by":"ci","detail":"","kind":"change","model":"m","node":1,"revision":2,"subject":"m@1","timeMilliseconds":7,"tokenID":"abcdefgh"}],"next":2,"revision":3}"#
        let report =
            #"{"alias":"prod","directory":"d","error":"e","id":"1","isLeaving":false,"model":"m","name":"h","preparedRoot":"cd","sentMilliseconds":2,"servedRoot":"ab","servedVersion":"1","sinceMilliseconds":1}"#
        let site = Lineage(1, 2).hex
        let happened =
            #"{"events":[{"condition":\#(condition),"isAlerted":true,"isAutomatic":false,"kind":"condition-began","node":1,"number":6,"reasons":["r"],"text":"t","timeMilliseconds":5}],"leader":1}"#
        let kept = [
            try same(EventRequests.list, #"{"limit":2,"sinceMilliseconds":1}"#, happened),
            try same(EventRequests.copy, #"{"marks":[1,5]}"#, happened),
            try same(ServingRequests.report, report, "{}"),
            try same(
                ServingRequests.followers, #"{"model":"m","node":1,"site":"\#(site)"}"#,
                #"{"failure":"unavailable","hasRestarted":false,"heard":[{"address":"h:1","ageMilliseconds":3,"hasEnded":false,"owner":"ab","report":\#(report)}],"members":[1],"node":1,"otherSite":"\#(site)","site":"\#(site)"}"#
            ),
            try same(
                KeyRequests.history, #"{"key":"aw==","limit":9,"revision":4}"#,
                #"{"changes":[{"createRevision":1,"revision":2,"time":8,"value":"/w==","version":2},{"createRevision":0,"revision":1,"time":7,"version":0}],"more":false,"wholeFrom":1}"#
            ),
            try same(AuditRequests.deferred, #"{"below":3,\#(filter)}"#, events),
            try same(AuditRequests.changes, #"{"below":3,\#(filter)}"#, events),
            try same(AuditRequests.log, #"{"below":3,\#(filter),"node":1,"part":"reads"}"#, events),
            try same(
                AuditRequests.head, "{}",
                #"{"baseHash":"\#(zero)","baseRevision":0,"endpoints":["h:1"],"hash":"\#(zero)","isStandby":false,"keptMilliseconds":9,"members":[1],"otherSite":["h:2"],"revision":2,"signedRevision":1}"#
            ),
            try same(AuditRequests.sign, #"{"revision":1}"#, "{}"),
            try same(AuditRequests.values, #"{"first":1,"through":2}"#, #"{"checked":2,"next":3,"reason":""}"#),
            try same(AuditRequests.records, #"{"after":1,"fromEnd":false,"through":2}"#, #"{"coded":"AQA="}"#),
            try same(AuditRequests.signatures, #"{"revision":1}"#, #"{"coded":"AQA="}"#),
            try same(ModelRequests.list, #"{"name":"m"}"#, #"{"models":[\#(model)]}"#),
            try same(
                ModelLogRequests.log,
                #"{"after":{"revision":1,"subject":"2"},"isNewestFirst":true,"name":"m","resolving":"prod"}"#,
                #"{"events":[{"alias":"prod","kind":"aliasSet","model":\#(model),"name":"m","previous":"1","revision":8,"timeMilliseconds":5,"version":"2"}],"next":{"revision":8,"subject":"prod"},"resolved":\#(model),"revision":9}"#
            ),
            try same(
                ModelLogRequests.newChunks, #"{"first":0,"upload":"\#(UploadID(1, 2).hex)"}"#, #"{"ordinals":[1]}"#),
            try same(PolicyRequests.list, #"{"after":"a*","model":"m"}"#, #"{"policies":["AQ=="]}"#),
            try same(PolicyRequests.check, #"{"name":"m","version":"2"}"#, model),
            try same(
                SpaceRequests.quotas, "{}", #"{"quotas":[{"bytes":9,"models":"m*","reservedBytes":1,"usedBytes":2}]}"#),
            try same(BaseRequests.find, #"{"name":"m","version":"2"}"#, #"{"isUsed":true,"model":\#(model)}"#),
            try same(
                BaseRequests.pairs, #"{"chunks":["\#(zero)"]}"#,
                #"{"pairs":[{"base":"\#(zero)","chunk":"\#(zero)"}]}"#),
            try same(ModelRequests.room, "{}", #"{"bytes":9,"node":2}"#),
            try same(ModelRequests.find, #"{"name":"m","version":"2"}"#, model),
            try same(
                NameRequests.home, #"{"name":"m"}"#,
                #"{"fallback":"M","fetched":"m","isHidden":false,"keepsBranchesApart":true,"name":"M","pushed":["M"],"revision":3,"wasPushed":true}"#
            ),
            try same(
                NameRequests.named,
                #"{"delimiter":"@","ending":"-","from":"m","ignoresCase":false,"limit":9,"onlyMain":false,"prefix":"m"}"#,
                #"{"names":[{"version":\#(model),"word":"prod"}]}"#),
            try same(
                LayerRequests.digests, #"{"computes":true,"name":"m","root":"ab","version":"1"}"#,
                #"{"digests":["ab"]}"#),
            try same(LayerRequests.digestsHere, #"{"computes":false,"name":"m","root":"ab","version":"1"}"#, "{}"),
            try same(
                ModelRequests.uploads, "{}",
                #"{"uploads":[{"chunks":3,"name":"m","touchedMilliseconds":5,"upload":"ab","version":"1"}]}"#),
            try same(
                ModelRequests.publish,
                #"{"bytes":9,"chunks":3,"files":1,"name":"m","root":"\#(zero)","upload":"\#(UploadID(1, 2).hex)","version":"2"}"#,
                model),
            try same(
                ClusterRequests.status, "{}",
                #"{"cluster":"c","conditions":[\#(condition)],"featureVersion":2,"leader":1,"lineage":"ab","nodes":[\#(node)],"revision":3,"term":4}"#
            ),
            try same(ClusterRequests.members, "{}", members),
            try same(
                JoinRequests.join,
                #"{"endpoint":"h:1","incarnation":"0123456789abcdef0123456789abcdef","key":"AQ==","replaces":2}"#,
                #"{"cluster":\#(members),"node":2,"trust":"AQ=="}"#),
            try same(
                JoinRequests.certify, #"{"key":"AQ==","node":2}"#, #"{"cluster":\#(members),"node":2,"trust":"AQ=="}"#),
            try same(
                OverviewRequests.holdings, "{}",
                #"{"backups":[{"name":"main","newestMilliseconds":3,"provenMilliseconds":2,"restoredMilliseconds":1}],"maySeeBackups":true,"models":{"names":1,"versions":2}}"#
            ),
            try same(JoinRequests.authority, "{}", #"{"fingerprint":"\#(Digest.zero.hex)","milliseconds":1}"#),
            try same(ClusterRequests.addLearner, #"{"endpoint":"h:1","node":1}"#, members),
            try same(AutomationRequests.status, "{}", #"{"isPaused":false,"spares":[4]}"#),
            try same(
                AutomationRequests.pause, #"{"reason":"r"}"#,
                #"{"by":"b","isPaused":true,"reason":"r","sinceMilliseconds":1,"spares":[]}"#),
            try same(AutomationRequests.resume, "{}", #"{"isPaused":false,"spares":[]}"#),
            try same(AutomationRequests.reaches, #"{"node":1}"#, #"{"isReached":true}"#),
            try same(ClusterRequests.promote, #"{"node":1}"#, members),
            try same(ClusterRequests.remove, #"{"node":1}"#, members),
            try same(ClusterRequests.replace, #"{"new":{"endpoint":"h:1","node":1},"old":2}"#, members),
            try same(ClusterRequests.transferLeadership, #"{"node":1}"#, "{}"),
            try same(ClusterRequests.forgetProgress, #"{"node":1}"#, #"{"index":2}"#),
            try same(AddressRequests.move, #"{"endpoint":"h:1","node":1}"#, "{}"),
            try same(
                AddressRequests.announce, #"{"loggedAt":2,"mark":"\#(zero)","place":{"endpoint":"h:1","node":1}}"#,
                #"{"addresses":["h:1"],"finding":"free","node":2}"#),
            try same(
                NodeRequests.status, "{}",
                #"{"conditions":[],"featureVersion":2,"node":\#(node),"publishedRevision":3}"#),
            try same(VitalsRequests.present, "{}", vitals),
            try same(VitalsRequests.lastHour, "{}", vitals),
            try same(VitalsRequests.own, #"{"isOfLastHour":true}"#, vitals),
            try same(
                VitalsRequests.probe, "{}",
                #"{"latencies":{"disk":0.5,"processor":0.25,"roundTrips":[{"node":2,"seconds":0.5}]},"queueSeconds":0.5,"slow":[2]}"#
            ),
            try same(NodeRequests.metrics, "{}", #"{"text":"a 1\n"}"#),
            try same(NodeRequests.seal, #"{"featureVersion":2}"#, "{}"),
            try same(SpaceRequests.needs, "{}", #"{"timeMilliseconds":2,"watchedRevision":3}"#),
            try same(
                SpaceRequests.cost, #"{"groups":[{"name":"m","versions":["1"]}],"isNow":true}"#,
                #"{"bytes":[2],"hasSecondSite":false}"#),
            try same(NodeRequests.look, #"{"ageMilliseconds":2}"#, #"{"through":2}"#),
            try same(NodeRequests.snapshot, #"{"index":2}"#, #"{"manifest":"/w=="}"#),
            try same(NodeRequests.feedHash, place, #"{"hash":"\#(zero)"}"#),
            try same(NodeRequests.differs, place, "{}"),
            try same(
                NodeRequests.position, place, #"{"committed":{"index":2,"term":1},"hash":"\#(zero)","term":1}"#),
            try same(NodeRequests.compare, "{}", "{}"),
            try same(NodeRequests.rebuild, #"{"node":1}"#, "{}"),
            try same(NodeRequests.scrub, #"{"node":1}"#, "{}"),
            try same(
                NodeRequests.scrubReport, #"{"node":1}"#,
                #"{"areRowsBad":false,"badChunks":1,"bytes":2,"chunks":3,"ended":4,"failure":"","isRunning":true,"lackingChunks":5,"missingChunks":6}"#
            ),
            try same(NodeRequests.orphans, #"{"after":1,"node":1}"#, #"{"orphans":["/w=="]}"#),
            try same(NodeRequests.settleOrphans, #"{"node":1}"#, "{}"),
            try same(NodeRequests.forgetOrphans, #"{"node":1}"#, "{}"),
            try same(
                ModelRequests.publishIf,
                #"{"bytes":9,"chunks":3,"files":1,"ifLatest":"1","name":"m","root":"\#(zero)","upload":"\#(UploadID(1, 2).hex)"}"#,
                model),
            try same(
                ModelRequests.publishTo,
                #"{"bytes":9,"chunks":3,"files":1,"name":"m","placement":{"origin":{"author":"ci","isBroughtIn":false,"kind":2,"movedLatest":false,"parent":"1"},"ref":"dev"},"root":"\#(zero)","upload":"\#(UploadID(1, 2).hex)"}"#,
                model),
            try same(
                MirrorRequests.state, #"{"name":"m"}"#,
                #"{"record":{"blocks":["b"],"card":{"hf-task":"t"},"isPublic":true,"pins":{"":[]},"publicCommits":["a"],"refs":[{"commit":"a","movedAt":2,"revision":"main","served":["a"]}],"sameAs":"n","upstreamName":"M","wrongBytes":{"9":1}},"revision":3,"unprovenCommits":["c"]}"#
            ),
            try same(MirrorRequests.entries, #"{"entries":["partial-file-0"],"name":"m"}"#, #"{"entries":{}}"#),
            try same(
                MirrorRequests.list, #"{"after":"l"}"#,
                #"{"models":[{"blockedCommits":["b"],"bytes":9,"commits":["a"],"files":1,"isBlocked":false,"isPinned":false,"isPublic":true,"lastUsedMilliseconds":1,"name":"m","pinnedCommits":["a"],"upstreamName":"M"}]}"#
            ),
            try same(ActingRequests.permit, #"{"bytes":1,"chunk":"\#(zero)","model":"m@1"}"#, "{}"),
            try same(ActingRequests.secrets, #"{"secrets":["\#(zero)"]}"#, #"{"secrets":[]}"#),
            try same(
                ActingRequests.settings, #"{"wantsKeys":true}"#,
                #"{"authorities":["a"],"certificate":"c","hosts":["h"],"secretKey":"s","tokenID":"i"}"#),
        ]
        let all = kept + (try keptOfSites()) + (try keptOfBackups()) + (try keptOfBuckets()) + (try keptOfCopies())
        #expect(Set(all + (try keptOfParts())) == Set(RequestTable.handlers.filter { $0.kind == .call }.map(\.name)))
    }

    private func keptOfParts() throws -> [String] {
        let (upload, root) = (UploadID(1, 2).hex, ChunkID.zero.hex)
        let name = #"{"attempt":"a","folder":"f","part":"0"}"#
        let part = #"{"files":1,"name":\#(name),"root":"\#(root)","writes":1}"#
        let listed = #"{"bytes":9,"name":"m","number":4,"part":\#(part),"touchedMilliseconds":5,"upload":"\#(upload)"}"#
        return [
            try same(
                PartRequests.list, #"{"after":0,"folder":"f","name":"m"}"#,
                #"{"folder":{"name":"f","stamp":7},"hasMore":false,"parts":[\#(listed)]}"#),
            try same(
                PartRequests.seal,
                #"{"bytes":9,"chunks":3,"files":1,"name":"m","part":\#(name),"root":"\#(root)","upload":"\#(upload)"}"#,
                "{}"),
            try same(AuditRequests.authors, #"{"revisions":[1]}"#, #"{"events":[]}"#),
            try same(
                RolloutRequests.list, #"{"before":9,"name":"m"}"#,
                #"{"rollouts":[{"admitted":1,"alias":"a","changedMilliseconds":5,"followers":[],"gaps":[],"isActive":false,"name":"m","previous":"1","reason":"r","revision":7,"state":"undone","version":"2"}]}"#
            ),
            try same(PartRequests.manifest, #"{"chunk":"\#(root)","upload":"\#(upload)"}"#, #"{"bytes":"AQI="}"#),
            try same(
                PartRequests.held, #"{"ordinals":[0,1],"upload":"\#(upload)"}"#,
                #"{"lost":[1],"ordinals":[0],"upload":"\#(upload)"}"#),
        ]
    }

    private func keptOfCopies() throws -> [String] {
        let report =
            #"{"evicted":[2],"hasBucketKey":true,"hasTriedBucket":true,"lacking":[1],"lookedMilliseconds":5,"readsBucket":false,"serves":true,"through":3}"#
        return [
            try same(CopiesRequests.node, "{}", report), try same(CopiesRequests.site, "{}", report),
            try same(CopiesRequests.fetch, #"{"id":"\#(ChunkID.zero.hex)"}"#, "{}"),
            try same(CopiesRequests.leaving, #"{"index":3,"members":[1,2],"node":1}"#, #"{"mayDropCache":true}"#),
            try same(
                CopiesRequests.version, #"{"name":"m","revision":3,"version":"1"}"#,
                #"{"isAvailable":true,"isOnDisk":true,"places":[{"kind":"node","name":"1","state":"whole","verifiedMilliseconds":5}]}"#
            ),
        ]
    }

    private func keptOfBackups() throws -> [String] {
        let (zero, id) = (Digest.zero.hex, Identifier(1, 2).hex)
        let location = #"{"credentials":{"accessKey":"a","secretKey":"s","sessionToken":"t"},"key":"k","url":"u"}"#
        let schedule =
            #"{"archiveSeconds":3,"bytesPerSecond":11,"drillSeconds":10,"everySeconds":1,"exclude":["m*"],"fullEverySeconds":2,"isPaused":false,"keepDaily":5,"keepMomentsSeconds":4,"keepMonthly":7,"keepWeekly":6,"sampleBytes":9,"verifySeconds":8}"#
        let repository =
            #"{"addedMilliseconds":1,"deletes":true,"isOwn":true,"name":"main","schedule":\#(schedule),"standing":{"bytes":3,"damaged":0,"drillMilliseconds":5,"drillsFailed":0,"drillsPassed":1,"durationMilliseconds":2,"failures":{"backup":"f"},"hasDamagedArchive":false,"hasGap":false,"newest":"ab","newestMilliseconds":1,"provenMilliseconds":{"all":1},"restorableMilliseconds":4,"vanished":"cd"},"url":"u"}"#
        let summary =
            #"{"bytes":4,"cluster":"c","clusterID":"cd","damage":"d","exclude":[],"hash":"ef","id":"ab","kind":"full","milliseconds":2,"proven":"drill","release":"1","revision":3,"sentBytes":5,"timeMilliseconds":1,"versions":1}"#
        let manifest =
            #"{"bytes":5,"cluster":"c","contents":{"hash":"\#(zero)","name":"o"},"exclude":[],"hash":"\#(zero)","id":"ab","kind":"differential","lastWrite":1,"milliseconds":3,"number":1,"release":"1","revision":4,"sentBytes":6,"time":2,"timeline":{"epoch":1,"owner":"\#(id)","site":"\#(id)"},"versions":1}"#
        func job<Input, Answer>(_ request: Request<Input, Answer>, _ input: String, _ answer: String) throws -> String {
            let failure = #""failure":{"code":"notFound","details":{"a":"b"},"message":"t"}"#
            return try same(
                request, #"{"id":"\#(id)","input":\#(input),"repository":"main"}"#,
                #"{"answer":\#(answer),\#(failure),"progress":{"bytes":3,"doneObjects":1,"isWaiting":false,"objects":2}}"#
            )
        }
        return [
            try job(
                BackupRequests.add, #"{"isKeyNew":true,"isPaused":false,"location":\#(location)}"#,
                #"{"findings":["f"],"hasSentKey":true,"repository":\#(repository)}"#),
            try job(
                BackupRequests.schedule, #"{"isDryRun":false,"removes":true,"resumes":false,"schedule":\#(schedule)}"#,
                #"{"backups":[\#(summary)]}"#),
            try job(BackupRequests.remove, "{}", "{}"),
            try job(BackupRequests.unarchived, #"{"revision":7}"#, #"["the revisions 3 to 7"]"#),
            try job(BackupRequests.forget, #"{"id":"ab"}"#, #"{"bytes":1}"#),
            try job(
                BackupRequests.list, "{}",
                #"{"backups":[\#(summary)],"provenMilliseconds":{"sample":1},"ranges":[{"clusterID":"cd","fromMilliseconds":1,"fromRevision":4,"keysUntilMilliseconds":3,"modelsUntilMilliseconds":2,"throughRevision":5,"timeline":"t"}],"unreadable":["cd"]}"#
            ),
            try job(BackupRequests.run, #"{"bytesPerSecond":1,"exclude":["m*"],"kind":"incremental"}"#, summary),
            try job(
                BackupRequests.verify, #"{"id":"ab","level":"existence"}"#,
                #"{"failed":{"cd":"f"},"hasDamagedArchive":false,"level":"metadata","loadedModel":"m","milliseconds":2,"passed":["ab"],"readBytes":1,"unrecorded":"u"}"#
            ),
            try job(
                BackupRequests.plan,
                #"{"backup":"ab","isBackupAlone":false,"isLatest":false,"milliseconds":1,"model":"m","revision":2}"#,
                #"{"base":\#(manifest),"claim":"c","donors":[\#(manifest)],"pieces":["p"],"shortfall":"s","untilMilliseconds":1,"untilRevision":2}"#
            ),
            try job(BackupRequests.release, #"{"id":"ab"}"#, "{}"),
            try same(BackupRequests.repositories, "{}", #"{"repositories":[\#(repository)]}"#),
            try same(BackupRequests.nodes, "{}", #"{"nodes":{"1":{"listen":"h:1"}},"time":1}"#),
            try same(BackupRequests.node, "{}", #"{"settings":{"listen":"h:1"}}"#),
            try same(BackupRequests.secrets, #"{"id":"ab"}"#, #"{"location":\#(location)}"#),
            try same(
                BackupRequests.look, #"{"content":"YQ==","object":"repository","path":"/b"}"#, #"{"trouble":"t"}"#),
            try same(BackupRequests.visit, #"{"index":1,"repository":"main"}"#, "{}"),
        ]
    }

    private func keptOfBuckets() throws -> [String] {
        let id = Identifier(1, 2).hex
        let node = #"{"answers":true,"bucketReads":1,"cacheBytes":3,"cacheBytesMax":4,"id":1,"reads":2,"trouble":"t"}"#
        func job<Input, Answer>(_ request: Request<Input, Answer>, _ input: String, _ answer: String) throws -> String {
            try same(
                request, #"{"id":"\#(id)","input":\#(input),"repository":""}"#,
                #"{"answer":\#(answer),"progress":{"bytes":3,"doneObjects":1,"isWaiting":false,"objects":2}}"#)
        }
        return [
            try same(
                BucketRequests.status, "{}",
                #"{"bucket":{"badObjects":0,"bytes":9,"delayMilliseconds":5,"isLeaving":false,"isOwn":true,"listedMilliseconds":6,"nodes":[\#(node)],"objects":2,"readRoundSeconds":7,"storedBytes":8,"trouble":"t","url":"u","waitingBytes":1}}"#
            ),
            try job(
                BucketRequests.set, #"{"isKeyNew":true,"location":{"key":"k","url":"u"},"takesOver":false}"#,
                #"{"findings":["f"],"hasSentKey":true,"url":"u"}"#),
            try job(
                BucketRequests.purge, #"{"confirmed":["m@1"],"holds":["h"],"isDryRun":true,"names":["m"]}"#,
                #"{"bytes":1,"heldObjects":2,"holds":["h"],"objects":3,"versions":[{"backups":["b"],"bytes":1,"isChosen":true,"name":"m@1","staysBecause":"s"}]}"#
            ),
            try job(
                BucketRequests.import, #"{"history":"h","names":["m"]}"#,
                #"{"deleted":["a"],"failed":[{"name":"b","reason":"r"}],"holdTrouble":"t","imported":["c"],"passedOver":[],"present":["d"]}"#
            ),
            try job(BucketRequests.leave, "{}", "{}"),
            try job(
                BucketRequests.erase, #"{"holds":[],"isDryRun":false,"isErasedOnly":true,"names":[]}"#,
                #"{"bytes":1,"findings":["f"],"heldObjects":2,"holds":[],"isIncomplete":true,"objects":3,"versions":[]}"#
            ),
            try job(BucketRequests.check, #"{"readsAll":true}"#, #"{"badObjects":1,"deletedObjects":2,"objects":3}"#),
            try same(
                BucketRequests.node, "{}",
                #"{"broughtBack":[1,2],"isCopy":false,"node":\#(node),"packs":false,"roomBytes":9}"#),
            try same(BucketRequests.visit, #"{"id":"\#(id)"}"#, "{}"),
        ]
    }

    private func keptOfSites() throws -> [String] {
        let (zero, id) = (Digest.zero.hex, SiteID(1, 2).hex)
        return [
            try same(
                SiteRequests.status, "{}",
                #"{"epoch":1,"epochSeen":1,"isFrozen":false,"isReplaced":false,"lastDrill":{"begunMilliseconds":1,"chunksChecked":4,"failure":"","node":2,"revision":3,"seconds":1.5},"lineage":"ab","link":"seeding","missingBytes":9,"missingEntries":1,"missingVersions":["m@1"],"obstacle":"","pace":{"bytesPerSecond":9,"isPaused":false,"windows":[{"belowMinute":2,"bytesPerSecond":3,"fromMinute":1}]},"peer":["h:1"],"peerRevision":3,"rateBytesPerSecond":9,"recoveryPointSeconds":0.5,"retentionHeadroomBytes":4,"revision":2,"role":"standby","seeding":{"bytes":2,"changedRanges":4,"revision":3,"rows":1,"sameRanges":3}}"#
            ),
            try same(SiteRequests.enroll, #"{"milliseconds":9}"#, #"{"token":"t"}"#),
            try same(SiteRequests.follow, #"{"endpoints":["h:1"],"token":"t"}"#, "{}"),
            try same(SiteRequests.switchOver, "{}", "{}"),
            try same(
                SiteRequests.promote, #"{"acceptsUnknownLoss":false,"milliseconds":9}"#,
                #"{"isCutOff":false,"policies":[],"roles":[],"tokens":[]}"#),
            try same(SiteRequests.comeback, "{}", #"{"isCutOff":true,"policies":["m"],"roles":[],"tokens":[]}"#),
            try same(SiteRequests.rejoin, "{}", "{}"),
            try same(
                SiteRequests.orphans, #"{"revision":2,"rewind":1}"#, #"{"orphans":[{"orphan":"/w==","rewind":1}]}"#),
            try same(SiteRequests.dropOrphans, #"{"rewind":1}"#, "{}"),
            try same(
                AccessRequests.whoami, "{}",
                #"{"authorities":["\#(zero)"],"authority":"\#(zero)","certificate":"c","endpoints":["h:1"],"takesWrites":true,"timeMilliseconds":1}"#
            ),
            try same(
                AccessRequests.tokens, #"{"after":"a","name":"ci"}"#,
                #"{"items":[{"createdMilliseconds":1,"expiresMilliseconds":2,"id":"i","isLocal":false,"keys":["k"],"kind":"client","models":["m*"],"name":"ci","role":"r","state":"active"}],"next":"i"}"#
            ),
            try same(
                AccessRequests.roles, #"{"after":"a"}"#,
                #"{"items":[{"grants":[{"keys":[],"models":["*"],"verbs":["pull"]}],"isBuiltIn":false,"name":"r"}]}"#),
            try same(
                AccessRequests.check, #"{"name":"m","token":"ci","verb":"push"}"#, #"{"isAllowed":true,"reason":"r"}"#),
            try same(AccessRequests.ping, "{}", #"{"maySeeStatus":true}"#),
            try same(SiteRequests.limit, #"{"bytes":1,"milliseconds":2}"#, "{}"),
            try same(SiteRequests.pause, "{}", "{}"),
            try same(SiteRequests.resume, "{}", "{}"),
            try same(
                SiteRequests.pace,
                #"{"bytesPerSecond":9,"isPaused":false,"windows":[{"belowMinute":2,"bytesPerSecond":3,"fromMinute":1}]}"#,
                "{}"),
            try same(
                SiteRequests.drill, #"{"chunks":4}"#,
                #"{"begunMilliseconds":1,"chunksChecked":4,"failure":"","node":2,"revision":3,"seconds":1.5}"#),
            try same(
                SiteRequests.compare, "{}",
                #"{"chunks":2,"feedFloor":0,"hash":"\#(zero)","isEmpty":false,"lack":"","otherHash":"\#(zero)","revision":1,"silence":""}"#
            ),
            try same(
                SiteRequests.verifyRows, #"{"first":1,"through":2}"#, #"{"checked":1,"next":2,"reason":"r","wrong":2}"#),
            try same(
                SiteRequests.verifyChunks, #"{"from":{"name":"m","ordinal":2,"version":"1"},"stride":1}"#,
                #"{"bad":["\#(zero)"],"checked":1,"next":{"name":"m","ordinal":2,"version":"1"}}"#),
            try same(
                LinkRequests.admit, #"{"endpoints":["h:1"],"keys":{"members":[]},"site":"\#(id)"}"#,
                #"{"branches":[{"epoch":1,"hash":"\#(zero)","revision":0}],"endpoints":["h:2"],"epoch":1,"keys":{"authority":"\#(zero)","members":["\#(zero)"]},"lineage":"\#(id)","site":"\#(id)"}"#
            ),
            try same(LinkRequests.vouch, #"{"key":"/w=="}"#, #"{"certificates":["/w=="],"issuer":"\#(zero)"}"#),
            try same(LinkRequests.trouble, "{}", #"{"fault":"","obstacle":"The disk is full."}"#),
            try same(LinkRequests.missingVersions, "{}", #"{"versions":["m@1"]}"#),
            try same(LinkRequests.epoch, #"{"epoch":1,"lineage":"\#(id)","site":"\#(id)"}"#, "{}"),
            try same(LinkRequests.hashes, #"{"revisions":[1]}"#, #"{"hashes":["\#(zero)"]}"#),
            try same(
                LinkRequests.uploads, "{}",
                #"{"commands":3,"epoch":1,"open":[{"chunks":2,"id":"\#(id)","number":1}],"revision":2}"#),
        ]
    }

    @Test func `a promotion that does not say what it accepts is refused`() {
        for text in ["{}", #"{"milliseconds":1}"#, #"{"acceptsUnknownLoss":false}"#] {
            expectRefused(SiteRequests.promote, text)
        }
    }

    @Test func `a client refuses the status of a site with an impossible time or a long list`() throws {
        var sound = SiteStatus(
            role: .standby, epoch: 1, lineage: "l", link: .connected, revision: 1, peer: [], isFrozen: false)
        sound.lastDrill = SiteDrillResult(
            SiteDrill(begun: .max, milliseconds: .max, node: 1, revision: 1, failure: "", chunks: 1))
        #expect(try SiteRequests.status.answer(in: JSONForm.encode(sound)).checked() == sound)
        let changes: [(inout SiteStatus) -> Void] = [
            { $0.recoveryPointSeconds = -1 }, { $0.recoveryPointSeconds = 1e300 }, { $0.lastDrill?.seconds = 1e300 },
            { $0.peer = Array(repeating: "h:1", count: 129) },
        ]
        for change in changes {
            var status = sound
            change(&status)
            #expect(throws: HoldfastError.self) { try status.checked() }
        }
    }

    /// Reads both documents, also with a field that this release does not know, and writes them again. Returns the request's name.
    private func same<Input, Answer>(_ request: Request<Input, Answer>, _ input: String, _ answer: String) throws
        -> String
    {
        func later(_ document: String) -> ByteBuffer {
            ByteBuffer(string: #"{"ofALaterRelease":[1]"# + (document == "{}" ? "" : ",") + document.dropFirst())
        }
        for payload in [ByteBuffer(string: input), later(input)] {
            #expect(String(buffer: try JSONForm.encode(try request.input(in: payload))) == input, "\(request.name)")
        }
        for payload in [ByteBuffer(string: answer), later(answer)] {
            #expect(String(buffer: try JSONForm.encode(try request.answer(in: payload))) == answer, "\(request.name)")
        }
        return request.name
    }

    @Test func `what is no input of a request is refused`() {
        let deep = String(repeating: "[", count: 16_000)
        for text in [
            "", "{", "[]", "null", "3", deep, #"{"name":"#, #"{"version":"1"}"#, #"{"name":[[1]]}"#,
            #"{"name":"\ud800"}"#,
            #"{"name":"m","version":1}"#, #"{"name":"m","more":"# + deep,
            #"{"name":"m"}"# + String(repeating: " ", count: 16_384),
        ] {
            expectRefused(ModelRequests.find, text)
        }
        for number in ["-1", "18446744073709551616", "1e999", "1.5", "true", #""1""#] {
            expectRefused(NodeRequests.snapshot, #"{"index":\#(number)}"#)
        }
        for text in ["?", "é"] { expectRefused(KeyRequests.history, #"{"limit":1,"key":"\#(text)"}"#) }
        let answer = #expect(throws: HoldfastError.self) {
            try ModelRequests.list.answer(in: ByteBuffer(string: String(repeating: #"{"models":["#, count: 400_000)))
        }
        #expect(answer?.code == .incompatible)
    }

    private func expectRefused<Input, Answer>(_ request: Request<Input, Answer>, _ text: String) {
        let error = #expect(throws: HoldfastError.self) { try request.input(in: ByteBuffer(string: text)) }
        #expect(error?.code == .invalidArgument && (error?.message.utf8.count ?? 999) < 200, "\(text.prefix(99))")
    }

    @Test func `the head of a request comes back as it was, and not cut off`() throws {
        for consistency in [ReadConsistency.linearizable, .stale, .atLeast(.max)] {
            var buffer = ByteBuffer()
            let head = CallHead(name: "key.history", consistency: consistency)
            head.encode(into: &buffer)
            for length in 0..<buffer.readableBytes {
                var cut = buffer.getSlice(at: 0, length: length) ?? ByteBuffer()
                #expect(throws: HoldfastError.self) { try CallHead.decode(&cut) }
            }
            #expect(try CallHead.decode(&buffer) == head && buffer.readableBytes == 0)
        }
        var unknown = ByteBuffer(bytes: [1, 65, 9])
        #expect(throws: HoldfastError.self) { try CallHead.decode(&unknown) }
        var long = ByteBuffer(bytes: [65] + [UInt8](repeating: 65, count: 65) + [0])
        #expect(throws: HoldfastError.self) { try CallHead.decode(&long) }
    }
}
