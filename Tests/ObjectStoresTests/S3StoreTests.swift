import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import ObjectStores

struct SeaweedTests {
    @Test func `a real S3 server keeps the contract, and a missing bucket is no missing object`() async throws {
        let server = Script(server: "seaweed.py")
        defer { withExtendedLifetime(server) {} }
        let endpoint = "?endpoint=http://127.0.0.1:\(try await server.line())"
        // SeaweedFS lets each loser of a race wait for seconds, one after the other.
        try await checkContract(s3Store("s3://bucket/some/prefix" + endpoint, user: "seaweed"), racers: 2)

        let wrong = try s3Store("s3://bucket" + endpoint, user: "seaweed", secret: "wrong")
        #expect(await refusal { try await wrong.put("a", sample(4 << 20), replacing: true) }?.code == .permissionDenied)
        let missing = try s3Store("s3://missing" + endpoint, user: "seaweed")
        #expect(await refusal { try await missing.get("a", bytesMax: 1) }?.message.contains("no bucket") == true)
        #expect(await refusal { try await missing.list("") }?.message.contains("no bucket") == true)
    }
}

struct S3StoreTests {
    let liar = Script(server: "liar.py")
    let url: String
    let store: S3Store

    init() async throws {
        url = "s3://bucket/p?endpoint=http://127.0.0.1:\(try await liar.line())"
        store = try s3Store(url)
    }

    func put() async -> ErrorCode? { await refusal { try await store.put("a", sample(99), replacing: false) }?.code }
    func get() async -> ErrorCode? { await refusal { try await store.get("a", bytesMax: 99) }?.code }
    func requestCount() async throws -> Int? { Int(try await liar.ask("len(liar.requests)")) }

    /// A whole answer with status 200, as Python code.
    func raw(_ body: String) -> String {
        #"b'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: \#(body.utf8.count)\r\n\r\n\#(body)'"#
    }

    @Test func `the contract holds across pages, and foreign keys are left out`() async throws {
        try await liar.ask("liar.page_size = 7; liar.objects.update({'p/a&b': b'', 'p/../x': b'', 'pq': b''})")
        try await checkContract(store)
    }

    @Test func `many requests share at most 72 connections`() async throws {
        await withDiscardingTaskGroup { group in
            for _ in 0..<200 { group.addTask { #expect(await get() == nil) } }
        }
        #expect(try await liar.ask("liar.connections <= 72") == "True")
    }

    @Test func `an upload is repeated only if it certainly has not happened`() async throws {
        let outcomes: [(String, ErrorCode)] = [
            ("'hang-up'", .outcomeUnknown), ("'internal'", .outcomeUnknown), ("(503, 'Other')", .outcomeUnknown),
            ("(200, 'InternalError')", .outcomeUnknown), ("b'nonsense'", .outcomeUnknown),
            ("'full'", .resourceExhausted), ("(403, 'QuotaExceeded')", .resourceExhausted),
            ("'expired'", .permissionDenied), ("'denied'", .permissionDenied), ("(404, 'NoSuchBucket')", .unavailable),
            ("'store-then-hang-up'", .outcomeUnknown),
        ]
        for (fault, code) in outcomes {
            try await liar.ask("faults(\(fault))")
            #expect(await put() == code, "\(fault)")
            #expect(try await requestCount() == 1, "\(fault)")
        }
        try await liar.ask("liar.objects.clear(); liar.skew_seconds = 7200; faults('slow-down', (409, 'Conflict'))")
        #expect(await put() == nil)
        #expect(try await requestCount() == 3)
    }

    @Test func `a connection that the server has closed does not make an upload uncertain`() async throws {
        try await liar.ask("liar.hook = lambda request: 'close'")
        for number in 0..<60 { try await store.put("a\(number)", sample(number % 3), replacing: false) }
        #expect(try await requestCount() == 60)
    }

    @Test func `a server without conditions gets uploads without them`() async throws {
        try await liar.ask("liar.hook = lambda request: (501, 'NotImplemented') if request.is_conditional else None")
        #expect(await [put(), put()] == [nil, nil])
        #expect(try await requestCount() == 3)
    }

    @Test func `only a server that refuses SHA-256 gets MD5`() async throws {
        let sent = "lambda request: sent.append('content-md5' in request.message[2])"
        try await liar.ask("sent = []; faults((400, 'InvalidRequest'))")
        try await store.put("a", sample(9), replacing: false)
        try await liar.ask("liar.hook = \(sent)")
        try await store.put("b", sample(9), replacing: false)
        try await liar.ask("liar.knows_sha256 = False")
        try await store.put("c", sample(9), replacing: false)
        try await liar.ask("liar.knows_sha256 = True")
        #expect(await put() == .alreadyExists)
        #expect(try await liar.ask("sent") == "[False, True, True]")
    }

    @Test func `an error has the server's reason, without credentials or control characters`() async throws {
        let message = #"Odd\x1b header by liar-secret \#(String(repeating: "f", count: 64))"#
        try await liar.ask(
            "liar.hook = lambda _: (400, b'<Error><Code>Odd</Code><Message>\(message)</Message></Error>')")
        let error = await refusal { try await store.put("a", sample(9), replacing: false) }
        #expect(error?.message.hasSuffix(#"(400 Odd). The server says: "Odd header by *** ***"."#) == true)
    }

    @Test func `a denial means a missing object only if the listing lacks it`() async throws {
        try await liar.ask("liar.denies_missing = True")
        try await checkContract(store)
        try await store.put("folder/a", sample(9), replacing: true)
        #expect(try await store.examine("folder/b", bytesMax: 9) == nil)
        try await store.ping(orRead: "folder/")
        try await liar.ask("liar.hook = lambda request: 'denied' if request.method == 'GET' else None")
        #expect(await refusal { try await store.get("folder/a", bytesMax: 9) }?.code == .permissionDenied)
        #expect(await refusal { try await store.ping(orRead: "folder/") }?.code == .permissionDenied)
        try await liar.ask("liar.hook = lambda request: 'denied'")
        #expect(await refusal { try await store.get("folder/b", bytesMax: 9) }?.code == .permissionDenied)
    }

    @Test func `only a rule that deletes our current objects counts as an expiry`() async throws {
        let (days, old) = ("<Expiration><Days>7</Days></Expiration>", "<NoncurrentVersionExpiration/>")
        let rules = [
            ("<Filter/>" + days, true), ("<Prefix>p/chunks/0</Prefix>" + days, true), (old, false),
            ("<Prefix>p/logs/</Prefix>" + days, false), ("<Filter><Tag><Key>k</Key></Tag></Filter>" + days, false),
            ("<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>", false),
        ]
        for (rule, expires) in rules {
            try await liar.ask("liar.lifecycle = '<Rule><ID>r 1</ID><Status>Enabled</Status>\(rule)</Rule>'")
            #expect(try await store.expiringRule(isSuspected: true) == (expires ? #""r 1""# : nil), "\(rule)")
        }
        try await liar.ask("liar.expiry_rule = 'r%201'")
        #expect(await put() == nil)
        #expect(try await store.expiringRule(isSuspected: false) == nil, "Ceph announces rules for old versions")
        try await liar.ask("liar.lifecycle = ''")
        #expect(try await store.expiringRule(isSuspected: false) == #""r 1""#)
        try await liar.ask("liar.expiry_rule = None")
        _ = try await store.expiringRule(isSuspected: false)
        #expect(try await store.expiringRule(isSuspected: false) == nil)
    }

    @Test func `reads and deletions are repeated, but not for ever`() async throws {
        try await liar.ask(#"faults('hang-up', 'internal', b'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut')"#)
        #expect(try await store.get("a", bytesMax: 9) == nil)
        try await liar.ask("faults('hang-up', \(raw("<DeleteResult a=\"b\"/>")), 'deny-keys', \(raw("<html/>")))")
        try await store.delete(["a"])
        #expect(await refusal { try await store.delete(["a"]) }?.code == .permissionDenied)
        #expect(await refusal { try await store.delete(["a"]) }?.code == .outcomeUnknown)
        try await liar.ask("faults(*['hang-up'] * 99)")
        #expect(await get() == .unavailable)
        #expect(try await requestCount() == StoreLimits.attemptsMax)
    }

    @Test func `an object that keeps failing is blamed, and an outage is not`() async throws {
        try await store.put("a", sample(9), replacing: false)
        for fault in ["internal", "hang-up"] {
            try await liar.ask("liar.hook = lambda request: '\(fault)' if request.name == 'p/a' else None")
            #expect(await refusal { _ = try await store.examine("a", bytesMax: 9) }?.code == .corrupted)
        }
        try await liar.ask("faults(*['hang-up'] * 99)")
        #expect(await refusal { _ = try await store.examine("a", bytesMax: 9) }?.code == .unavailable)
        try await liar.ask("faults(*['internal'] * 21)")
        let found = try await store.examine("a", onlyByte: 8, bytesMax: 9)
        #expect(found?.bytes.readableBytes == 1)
        #expect(found?.size == 9)
        #expect(store.serverSeconds != nil)
    }

    @Test func `a hostile answer is never taken for a listing or a missing object`() async throws {
        let more = "<ListBucketResult><IsTruncated>true</IsTruncated>"
        let bodies = [
            "<html></html>", "<ListBucketResult><IsTruncated>false</IsTruncated>", more + "</ListBucketResult>",
            more + "<NextContinuationToken>YQ==</NextContinuationToken></ListBucketResult>",
            "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/a</Key><Size>-1</Size></Contents>"
                + "</ListBucketResult>",
        ]
        for answer in bodies.map(raw) + [#"b'HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n'"#] {
            try await liar.ask("liar.hook = lambda request: \(answer)")
            #expect(await refusal { try await store.list("") }?.code == .unavailable, "\(answer)")
        }
        try await liar.ask(#"faults(b'HTTP/1.1 200 OK\r\n\r\n' + bytes(999), (404, 'NoSuchBucket'), (404, b'<html>'))"#)
        #expect(await [get(), get(), get()] == [.corrupted, .unavailable, .unavailable])
    }

    @Test func `silence ends a request, and so does cancelling it`() async throws {
        try await liar.ask("arrived = threading.Semaphore(0); liar.hook = lambda _: arrived.release() or 'silence'")
        let uploads = (0..<76).map { _ in Task { await put() } }
        #expect(try await liar.ask("all(arrived.acquire(timeout=30) for _ in range(72))") == "True")
        for upload in uploads { upload.cancel() }
        var codes: [ErrorCode?] = []
        for upload in uploads { codes.append(await upload.value) }
        #expect(codes.count { $0 == .outcomeUnknown } >= 72 && !codes.contains(nil))
        let hasty = try s3Store(url, silence: .milliseconds(50))
        #expect(await refusal { try await hasty.list("") }?.code == .unavailable)
    }

    @Test func `a request whose time is over gets a second attempt, and no third`() async throws {
        let late = try s3Store(url, busy: .zero)
        _ = try await late.list("")
        try await liar.ask("faults((503, 'SlowDown'))")
        #expect(await refusal { try await late.list("") } == nil)
        try await liar.ask("faults((503, 'SlowDown'), (503, 'SlowDown'))")
        #expect(await refusal { try await late.list("") }?.code == .unavailable)
    }

    @Test func `an upload to a server that is gone has certainly not happened`() async throws {
        try await liar.ask("liar.stop()")
        #expect(await put() == .unavailable)
    }

    @Test func `a certificate must be trusted, and must name the host`() async throws {
        let scratch = try ScratchDirectory()
        try await scratch.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca -subj /CN=liar "
                + "-addext subjectAltName=DNS:localhost 2>&1")
        let server = Script(server: "liar.py", [scratch.path + "/ca", scratch.path + "/key"])
        let (port, ca) = (try await server.line(), "&ca=\(scratch.path)/ca")
        for endpoint in ["localhost:\(port)", "127.0.0.1:\(port)" + ca] {
            let store = try s3Store("s3://bucket?endpoint=https://" + endpoint)
            let error = await refusal { try await store.put("a", ByteBuffer(), replacing: false) }
            #expect(error?.code == .unavailable && error?.message.contains("certificate") == true, "\(endpoint)")
        }
        #expect(try await server.ask("len(liar.requests)") == "0")
        try await checkContract(s3Store("s3://bucket?endpoint=https://localhost:\(port)" + ca))
        withExtendedLifetime((server, scratch)) {}
    }
}
