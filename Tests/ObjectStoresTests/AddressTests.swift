import NIOHTTP1
import Primitives
import ReplicaCore
import Testing

@testable import Dialling
@testable import ObjectStores

struct AddressTests {
    @Test(arguments: [
        ("file:///mnt//a b/./", "file:///mnt/a%20b"), ("s3://b/?region=us-east-1", "s3://b"),
        ("s3://b/p/q/?region=r&endpoint=https://Host:443/", "s3://b/p/q?endpoint=https://host&region=r"),
        ("s3://b?ca=/a%26b&endpoint=https://[::1]:9", "s3://b?endpoint=https://[::1]:9&ca=/a%26b"),
        ("s3://b?style=virtual", "s3://b"),
        ("s3://b?style=virtual&endpoint=http://h", "s3://b?endpoint=http://h&style=virtual"),
        ("s3://b?as-of=2026-12-17T09:41:30%2B01:00", "s3://b?as-of=2026-12-17T09:41:30+01:00"),
    ])
    func `an address has one canonical form`(text: String, canonical: String) throws {
        #expect(try StoreAddress(parsing: text).description == canonical)
        #expect(try StoreAddress(parsing: text) == StoreAddress(parsing: canonical))
    }

    @Test(arguments: [
        "", "SECRET", "file://a", "file:///a\n", "file:///a%00", "file:///a/../b", "file:///a?x", "s3://", "s3://b/..",
        "s3://key:SECRET@b", "s3://key:SEC/RET@b", "s3://b?key=SECRET", "s3://b?SECRET", "s3://b?ca=ca.pem",
        "s3://b?endpoint=https://a:SECRET@h", "s3://b?endpoint=h", "s3://b?endpoint=http://h:99999",
        "s3://b?endpoint=http://h/path", "s3://b?region=a&region=b", "s3://b?region=a%0d", "s3://b?endpoint=http://",
        "s3://b?style=SECRET", "s3://b?style=virtual&endpoint=http://127.0.0.1", "s3://b?as-of=2026-02-30T00:00:00Z",
        "s3://b?as-of=2026-12-17T09:41:30", "s3://b?as-of=2026-12-17T09:41:30Z+01:00",
    ])
    func `a wrong address is refused without being repeated`(text: String) {
        let error = #expect(throws: Refusal.self) { try StoreAddress(parsing: text) }
        #expect(error?.code == .invalidArgument)
        #expect(
            error?.message.split(separator: " ").contains { $0.contains("SECRET") && !$0.hasPrefix("AWS_") } == false)
    }

    @Test func `on AWS the bucket is part of the host, unless it has a dot`() throws {
        let (plain, dotted) = (try S3Address(parsing: "b/p?region=eu-west-1"), try S3Address(parsing: "a.b"))
        #expect("\(plain.origin)" + plain.path(ofKey: plain.key("x")) == "https://b.s3.eu-west-1.amazonaws.com/p/x")
        #expect("\(dotted.origin)" + dotted.path(ofKey: "x") == "https://s3.us-east-1.amazonaws.com/a.b/x")
    }

    @Test(arguments: [
        ("b?region=eusc-de-east-1", "b.s3.eusc-de-east-1.amazonaws.eu"), ("b?style=path", "s3.us-east-1.amazonaws.com"),
        ("b?region=cn-north-1", "b.s3.cn-north-1.amazonaws.com.cn"), ("b?endpoint=https://h&style=virtual", "b.h"),
    ])
    func `the region and the style decide the host`(text: String, host: String) throws {
        #expect(try S3Address(parsing: text[...]).origin.host == host)
    }

    @Test(arguments: [
        ("*", "a.b", true), ("x, .B", "a.b", true), ("*.b", "a.b", true), ("b", "ab", false), ("b:443", "a.b", true),
        ("b:9", "a.b", false), ("10.0.0.0/9", "10.127.0.1", true), ("10.0.0.0/9", "10.128.0.1", false),
        ("fd00::/8", "fd12::1", true), ("[::1]", "::1", true), ("", "a", false),
    ])
    func `a server is exempt from the proxy by its domain, port or network`(list: String, host: String, wanted: Bool) {
        #expect(HTTPProxy.exempts(list, HTTPOrigin(usesTLS: true, host: host, port: 443)) == wanted)
    }

    @Test(arguments: ["GMT", "UTC", "CET", "+0100"])
    func `a server's clock is known whatever zone it names`(_ zone: String) {
        let head = HTTPResponseHead(
            version: .http1_1, status: .ok, headers: ["Date": "Fri, 24 May 2013 00:00:00 \(zone)"])
        #expect(head.seconds == 1_369_353_600)
    }

    @Test func `signatures agree with the examples of AWS`() throws {
        let credentials = S3Credentials(
            accessKey: "AKIAIOSFODNN7EXAMPLE", secretKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY")
        let seconds = try #require(UTCTime(httpDate: "Fri, 24 May 2013 00:00:00 GMT")).seconds
        func signature(_ path: String, _ query: [String: String], _ headers: [String: String]) -> Substring? {
            S3Signer(credentials: credentials, region: "us-east-1").sign(
                method: "GET", path: path, query: S3Signer.query(query),
                headers: headers.merging(["host": "examplebucket.s3.amazonaws.com"]) { $1 },
                bodyHash: [UInt8]().sha256, seconds: seconds)["authorization"]?.suffix(64)
        }
        #expect(
            signature("/test.txt", [:], ["range": "bytes=0-9"])
                == "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41")
        #expect(
            signature("/", ["prefix": "J", "max-keys": "2"], [:])
                == "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
        #expect("\(credentials)" == "S3 credentials")
    }
}
