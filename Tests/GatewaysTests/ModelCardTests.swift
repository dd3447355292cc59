import NIOHTTP1
import Testing

@testable import Gateways

@Suite struct ModelCardTests {
    @Test(arguments: [
        "---\npipeline_tag: fill-mask\ntags:\n- a\n- b\n---\n# Title\nlibrary_name: no",
        "\u{FEFF}\r\n--- \r\n# A note\r\n\"pipeline_tag\": 'fill-mask' # why\r\ntags: [a, \"b\"]\r\nlibrary_name:\r\n---",
        "---\ntags:\n  - a\n\n  - 'b'\nwidget:\n  pipeline_tag: other\npipeline_tag:   fill-mask  \n---\n",
        "---\npipeline_tag:\n  fill-mask\ntags: [\n  a,\n  b\n]\n---",
        "---\r  pipeline_tag: !!str >-\r    fill-mask\r  tags: &all\r  - a\r  - b\r---",
        "---\ntask: &t fill-mask\npipeline_tag: *t\ntags:\n  [a, b,]\n---",
        "---\n{\"x\": {\"tags\": \"],\"}, y: it's,\n\"pipeline_tag\":\"fill-mask\", tags: [a, 'b']}\n---",
        "---\n{x: 'it''s #1', pipeline_tag: fill-mask, tags: [a, b]} # c\n---",
        "---\npipeline_tag: fill-mask\t# c\ntags:\n-\n  a\n- >-\n  b\n---",
    ])
    func `front matter gives the same fields however it was saved`(card: String) throws {
        let fields = try #require(FrontMatter(Array(card.utf8))).fields()
        #expect(fields.texts(of: "pipeline_tag") == ["fill-mask"] && fields.texts(of: "tags") == ["a", "b"])
        #expect(fields.texts(of: "library_name").isEmpty)
    }

    private func fields(_ yaml: String) throws -> YAMLDocument {
        try #require(FrontMatter(Array("---\n\(yaml)\n---\n".utf8))).fields()
    }

    @Test(arguments: [
        (#"tags: ["fran\xE7ais", 'it''s', "\u00e9", "a\"b"]"#, ["français", "it's", "é", "a\"b"]),
        (#"tags: ["a\ud83d\uDE00", "\udbff\udfff"]"#, ["a\u{1F600}", "\u{10FFFF}"]),
        (#"tags: '\ud83d\ude00'"#, [#"\ud83d\ude00"#]),
        ("tags: [~, null, 'null', !!str ~, '', [a], {b: c}, d]", ["null", "~", "d"]),
        ("tags: a\ntags: b", ["b"]), ("tags: |\n  a\n  b", ["a\nb"]), ("x: &x [a, b]\ntags: *x", ["a", "b"]),
        ("<<: [{x: y}, {tags: a}, {tags: b}]", ["a"]), ("tags: own\n<<: {tags: merged}", ["own"]),
        ("'<<': {tags: a}", []), ("&x\n<<: *x", []), ("tags: &x [a, *x]", ["a"]), ("# nothing", []), ("", []),
    ])
    func `values are those that PyYAML reads`(yaml: String, tags: [String]) throws {
        #expect(try fields(yaml).texts(of: "tags") == tags)
    }

    /// Clients need texts, and `no` is the code of Norwegian. PyYAML gives `False`, `2024` and `1.1`.
    @Test func `a tag is the text that was written`() throws {
        #expect(try fields("tags: [no, 2024, 1.10]").texts(of: "tags") == ["no", "2024", "1.10"])
    }

    @Test(arguments: [
        "tags: [a, b", "a: 'b", "a: b: c", "a: *lost", "a: &x 1\nb: &x 2", "a: !!python/name:x ''", "[a]: b", "<<: a",
        "<<: [a]", "- a", "words", "a: b\n--- c", "a: \u{1}", #"a: "\q""#,
    ])
    func `what PyYAML or the Hub refuses is refused`(yaml: String) {
        #expect(throws: YAMLDocument.Fault.self) { try fields(yaml) }
    }

    @Test func `aliases are not expanded, and depth and size have limits`() throws {
        let levels = (1...60).map { "a\($0): &a\($0) {<<: [*a\($0 - 1), *a\($0 - 1)]}\n" }.joined()
        let long = "x: &x \(String(repeating: "x", count: 100_000))\n"
        let card = try fields(long + "a0: &a0 {tags: [\(String(repeating: "*x, ", count: 999))a]}\n\(levels)<<: *a60")
        #expect(card.texts(of: "tags") == ["a"] && card.texts(of: "license").isEmpty)
        for (piece, count) in [("[", 100_000), ("a,", Limits.yamlValuesMax)] {
            let fault = #expect(throws: YAMLDocument.Fault.self) {
                try fields("a: [\(String(repeating: piece, count: count))]")
            }
            #expect(fault?.reason.hasPrefix("it ") == true)
        }
    }

    @Test(arguments: ["", "---", "# Title\n---\na: b\n---", "---\na: b"])
    func `a card without a closed block has no front matter`(card: String) {
        #expect(FrontMatter(Array(card.utf8))?.isClosed != true)
    }

    @Test func `labels keep what fits`() {
        let card = ModelCard(task: "fill-mask", library: "a\nb", tags: ["x,y"] + (0..<900).map { "tag\($0)" })
        let read = ModelCard(labels: card.labels)
        #expect(
            read.task == card.task && read.library == nil && read.tags.count > 100
                && card.tags.dropFirst().starts(with: read.tags))
        #expect(card.labels.count <= 10 && card.labels.values.allSatisfy { $0.utf8.count <= 128 })
    }

    @Test func `a wait is read from either header`() {
        func seconds(_ status: HTTPResponseStatus, _ headers: HTTPHeaders) -> Int? {
            Retries.seconds(namedIn: HTTPResponseHead(version: .http1_1, status: status, headers: headers))
        }
        #expect(seconds(.tooManyRequests, ["RateLimit": "\"api\";r=0;t=55"]) == 55)
        #expect(seconds(.serviceUnavailable, ["RateLimit": "\"api\";r=9;t=55"]) == nil)
        #expect(
            seconds(
                .serviceUnavailable,
                ["Retry-After": "Fri, 24 May 2013 00:01:00 GMT", "Date": "Fri, 24 May 2013 00:00:00 GMT"]) == 60)
        #expect(seconds(.tooManyRequests, ["Retry-After": "99999999999"]) == 3_600)
        #expect(seconds(.tooManyRequests, ["Retry-After": "soon"]) == nil)
    }
}
