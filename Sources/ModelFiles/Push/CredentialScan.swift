internal import Glibc
package import HoldfastBase

/// Looks for tokens and private keys in one file of a push.
///
/// It knows only secrets that have a mark of their own, so vocabularies and placeholders pass. It reads up to 8 MiB of
/// a text file, and only 64 KiB of any other file, such as weights.
package struct CredentialScan {
    /// Longer texts are data.
    private static let textBytesMax = 8 << 20
    /// Enough for a small pickle, such as the arguments of a training run.
    private static let binaryBytesMax = 64 << 10
    /// No finding needs more bytes than this.
    private static let overlapBytes = 1_024

    private let path: String
    private var limit = textBytesMax
    private var count = 0
    private var tail: [UInt8] = []

    init(path: String) { self.path = path }

    /// Whether `take` still looks at what it gets.
    var wantsMore: Bool { count < limit }

    /// Throws `invalidArgument` if a file on the disk holds a credential. Blocks on the disk.
    static func check(_ file: OpenModelFile, at path: String) throws(HoldfastError) {
        var scan = CredentialScan(path: path)
        while scan.wantsMore {
            let bytes = try file.read(count: binaryBytesMax, at: UInt64(scan.count))
            guard !bytes.isEmpty else { return try scan.finish() }
            try scan.take(bytes)
        }
    }

    /// Throws `invalidArgument` if the message or a label of a version holds a credential.
    package static func check(message: String, labels: [String: String]) throws(HoldfastError) {
        let lines: [String] = [message] + labels.map { "\($0.key)=\($0.value)" }
        guard let found = finding(in: Array((lines.joined(separator: "\n") + "\n").utf8), isEnd: true) else { return }
        throw HoldfastError(
            .invalidArgument,
            "Nothing was published, because the message or a label holds \(found), which every reader of the model "
                + "would get. Remove it. If it is no secret, push with --allow-credentials.")
    }

    /// Takes the next bytes of the file. Throws `invalidArgument` for a credential.
    mutating func take(_ bytes: some Collection<UInt8>) throws(HoldfastError) {
        guard wantsMore else { return }
        if count == 0, bytes.prefix(Self.overlapBytes).contains(0) { limit = Self.binaryBytesMax }
        let text = tail + bytes.prefix(limit - count)
        count += text.count - tail.count
        tail = text.suffix(Self.overlapBytes)
        if let finding = Self.finding(in: text, isEnd: false) { throw Self.refusal(of: path, "holds \(finding)") }
    }

    /// The file has ended. Throws `invalidArgument` for a credential.
    func finish() throws(HoldfastError) {
        guard wantsMore else { return }
        if let finding = Self.finding(in: tail, isEnd: true) { throw Self.refusal(of: path, "holds \(finding)") }
        // A founding secret or a disk key has no mark. Without the zeros, UTF-16 reads as ASCII.
        let words = tail.filter { $0 != 0 }.split { $0 <= UInt8(ascii: " ") }
        let ending = path.split { $0 == "/" || $0 == "." }.last?.lowercased() ?? ""
        if ["token", "secret", "key"].contains(ending), count < Self.overlapBytes, words.count == 1,
            words[0].count >= 20
        {
            throw Self.refusal(of: path, "holds a \(ending)")
        }
    }

    /// The error for a file with credentials. It never repeats them.
    static func refusal(of path: String, _ fault: String) -> HoldfastError {
        let naming = Clutter.isAmongCredentials(path) ? ", and name the file with --include" : ""
        return HoldfastError(
            .invalidArgument,
            "Nothing was published, because '\(path)' \(fault), which every reader of the model would get. Remove it, "
                + "or leave the file out with --exclude. If it is no secret, push with --allow-credentials\(naming).",
            details: ["file": path])
    }

    // MARK: Findings

    /// How the tokens of one service look.
    private struct Form {
        var what: String
        var prefixes: [String]
        /// How many characters follow the prefix.
        var lengths: ClosedRange<Int>
        /// Whether these may include `-` and `_`.
        var hasDashes = false
    }

    /// An old pickle puts its next opcodes right behind a string, and they may look like letters, digits or dashes.
    private static let opcodesMax = 8

    private static let forms = [
        Form(what: "a token of Holdfast", prefixes: ["hold_", "holdj_", "holds_", "hf_hold"], lengths: 100...101),
        Form(what: "a token of the Hugging Face Hub", prefixes: ["hf_", "api_org_"], lengths: 34...40),
        Form(what: "a token of GitHub", prefixes: ["ghp_", "gho_", "ghu_", "ghs_", "ghr_"], lengths: 36...78),
        Form(what: "a token of GitHub", prefixes: ["github_pat_"], lengths: 82...84, hasDashes: true),
        Form(what: "a token of GitLab", prefixes: ["glpat-"], lengths: 20...300, hasDashes: true),
        Form(what: "a token of PyPI", prefixes: ["pypi-AgE"], lengths: 50...500, hasDashes: true),
        Form(what: "a token of Slack", prefixes: ["xoxb-", "xoxp-"], lengths: 40...200, hasDashes: true),
        Form(what: "an API key", prefixes: ["sk-ant-", "sk-proj-", "sk-svcacct-"], lengths: 48...300, hasDashes: true),
        Form(what: "a private key", prefixes: ["AGE-SECRET-KEY-1"], lengths: 58...60),
    ]
    /// No token is shorter.
    private static let wordBytesMin = 26

    /// What kind of credential `text` has. Unless it `isEnd`, its last word may go on.
    private static func finding(in text: [UInt8], isEnd: Bool) -> String? {
        if text.starts(with: "holdfast key ".utf8) || text.starts(with: "PuTTY-User-Key-File-".utf8)
            || words(behind: "PRIVATE KEY-----", in: text).contains(where: isKey)
            || words(behind: "PRIVATE KEY BLOCK-----", in: text).contains(where: isKey)
        {
            return "a private key"
        }
        for name in ["secret_access_key", "SECRET_ACCESS_KEY", "SecretAccessKey"] {
            for value in words(behind: name, in: text).compactMap({ $0.first { $0.count > 1 } })
            where value.count >= 40 && isRandom(value) && value.firstRange(of: "EXAMPLE".utf8) == nil {
                return "a secret key of S3"
            }
        }
        // Most words are short, so this looks at few of the bytes.
        var start = 0
        while start + wordBytesMin <= text.count {
            var end = start + wordBytesMin
            while end > start, isOfWord(text[end - 1]) { end -= 1 }
            if end == start {
                while end < text.count, isOfWord(text[end]) { end += 1 }
                if isEnd || end < text.count, let what = token(text[start..<end]) { return what }
            }
            start = end
        }
        return nil
    }

    private static func token(_ word: ArraySlice<UInt8>) -> String? {
        guard word.prefix(12).contains(where: isDash) else { return nil }
        // The letter of an escape such as \n, a length, or the end of a colour code (32m) may stand before a token.
        let behindNumber: ArraySlice<UInt8> = word.drop(while: { $0 &- UInt8(ascii: "0") < 10 })
        for word in [word, word.dropFirst(), behindNumber.dropFirst()] {
            for form in forms {
                for prefix in form.prefixes where word.starts(with: prefix.utf8) {
                    let rest = word.dropFirst(prefix.utf8.count)
                    let body = rest.prefix(form.lengths.lowerBound)
                    guard body.count == form.lengths.lowerBound, rest.count <= form.lengths.upperBound + opcodesMax,
                        form.hasDashes || !body.contains(where: isDash)
                    else { continue }
                    if isRandom(body.filter { !isDash($0) }[...]) { return form.what }
                }
            }
        }
        return nil
    }

    /// For each place of `mark`, the words that follow it. Quotes and the escapes of line ends count as spaces.
    private static func words(behind mark: String, in text: [UInt8]) -> some Sequence<[ArraySlice<UInt8>]> {
        sequence(state: 0) { start -> [ArraySlice<UInt8>]? in
            guard let place = place(of: mark, in: text, from: start) else { return nil }
            start = place + mark.utf8.count
            let rest = text[start...].prefix(overlapBytes / 4)
            let spaced = zip([0] + rest, rest).map { $0 == UInt8(ascii: "\\") && "nr".utf8.contains($1) ? 0 : $1 }
            return spaced.split { $0 <= UInt8(ascii: " ") || "\"'\\=,".utf8.contains($0) }
        }
    }

    private static func place(of mark: String, in text: [UInt8], from start: Int) -> Int? {
        text.withUnsafeBytes { all in
            guard let base = all.baseAddress else { return nil }
            let bytes = Array(mark.utf8)
            var place = start
            while let found = memchr(base + place, Int32(bytes[0]), all.count - place) {
                place = UnsafeRawPointer(found) - base
                if place + bytes.count <= all.count, memcmp(found, bytes, bytes.count) == 0 { return place }
                place += 1
            }
            return nil
        }
    }

    /// Whether these words are the body of a key in PEM, perhaps behind headers.
    private static func isKey(_ words: [ArraySlice<UInt8>]) -> Bool {
        let hasHeaders = words.first.map { $0.count > 1 && $0.last == UInt8(ascii: ":") } ?? false
        return words.prefix(hasHeaders ? words.count : 1).contains { $0.count >= 40 && isRandom($0) }
    }

    /// Whether a word is Base64, and no placeholder such as `xxxx`.
    private static func isRandom(_ word: ArraySlice<UInt8>) -> Bool {
        word.allSatisfy { isAlphanumeric($0) || "+/".utf8.contains($0) } && Set(word).count > 3
    }

    private static func isOfWord(_ byte: UInt8) -> Bool { isAlphanumeric(byte) || isDash(byte) }
    private static func isDash(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_") }
    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        byte &- UInt8(ascii: "0") < 10 || (byte | 0x20) &- UInt8(ascii: "a") < 26
    }
}
