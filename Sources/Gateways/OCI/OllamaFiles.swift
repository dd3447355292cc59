internal import Holdfast
internal import NIOCore

/// The files of a version that ollama can use.
struct OllamaFiles: Sendable {
    /// The GGUF files that may be a whole model each.
    let weights: [ModelFile]
    private let projectors: [ModelFile]
    private let splitPaths: [String]
    /// The name of each split file, as words, without its `-00001-of-00003`.
    private let splitNames: [[Substring]]
    /// What goes with any of them.
    private let extras: [(role: String, file: ModelFile)]

    /// The quantisation that ollama's own library gives by default.
    private static let usual = "Q4_K_M"

    init(_ files: [ModelFile]) {
        let all = files.filter { $0.bytes > 0 && ($0.content == .gguf || $0.path.lowercased().hasSuffix(".gguf")) }
        func isProjector(_ file: ModelFile) -> Bool { Self.words(of: file.path).contains("mmproj") }
        // One of several parts has `-00001-of-00003` in its name.
        func splitName(_ file: ModelFile) -> [Substring]? {
            let words = Self.words(of: file.path)
            let shapes: [String] = words.map { UInt($0) == nil ? String($0) : "\($0.count)" }
            return shapes.firstRange(of: ["5", "of", "5"]).map { Array(words[..<$0.lowerBound]) }
        }
        weights = all.filter { !isProjector($0) && splitName($0) == nil }
        splitNames = all.compactMap(splitName)
        splitPaths = all.filter { !isProjector($0) && splitName($0) != nil }.map(\.path)
        projectors = all.filter(isProjector)
        var extras: [(role: String, file: ModelFile)] = []
        for role in ["template", "system", "params"] {
            if let file = files.file(at: role), file.bytes > 0 { extras.append((role, file)) }
        }
        self.extras = extras
    }

    /// The image with one of `weights`, and its projector among those that share the most folders with it.
    /// Nil if these are the projectors of several models, and their names do not tell which is the right one.
    func image(of file: ModelFile) -> OCIImage? {
        func nearness(_ other: ModelFile) -> (Int, Int) {
            let shared: Int = zip(file.path.utf8, other.path.utf8).prefix { $0 == $1 }.count { $0.0 == .slash }
            return (shared, -other.path.utf8.count { $0 == .slash })
        }
        var fitting = projectors
        if let nearest = projectors.min(by: { nearness($0) > nearness($1) }) {
            fitting = projectors.filter { nearness($0) == nearness(nearest) }
        }
        if Set(fitting.map(Self.owner)).count > 1 {
            let own = Self.owner(of: file)
            fitting = fitting.filter { !Self.owner(of: $0).isEmpty && Self.owner(of: $0).isSubset(of: own) }
            let longest: Int? = fitting.map { Self.owner(of: $0).count }.max()
            fitting = fitting.filter { Self.owner(of: $0).count == longest }
            guard Set(fitting.map(Self.owner)).count == 1 else { return nil }
        }
        let projector = fitting.first.map { [(role: "projector", file: $0)] } ?? []
        return OCIImage(forOllama: [("model", file)] + projector + extras)
    }

    /// The words of a path that say to which model the weights or the projector belong.
    private static func owner(of file: ModelFile) -> Set<Substring> {
        let all: [Substring] = modelName(in: file.path).flatMap { $0.split(separator: "_") }
        return Set(all.filter { !isQuantisation($0) && $0 != "mmproj" && $0 != "model" })
    }

    /// The weights of this quantisation, such as `Q8_0` or `UD-Q4_K_XL`. Names that end in it come first.
    func weights(quantised tag: String) -> [ModelFile] {
        let (ending, wanted) = (weights(endingIn: tag), Self.words(of: tag))
        // `UD-Q8_0` does not stand in for a `Q8_0` that is split.
        let best = ending.first.map { Self.words(of: $0.path).count } ?? .max
        guard !splitNames.contains(where: { $0.count < best && $0.suffix(wanted.count) == wanted[...] }) else {
            return []
        }
        // Inside a name, `v2` may be anything, and `F16` may be what a `Q4_K` was made from.
        guard let last = wanted.last, Self.isQuantisation(last) else { return ending }
        let inside = weights.filter {
            let words = Self.words(of: $0.path)
            return words.dropLast().firstRange(of: wanted) != nil && words.filter(Self.isQuantisation) == [last]
        }
        return ending + Self.shortestFirst(inside)
    }

    /// The file that a client means, or nil if that is ambiguous.
    ///
    /// - Parameter models: those of `weights(quantised: tag)`, or without a tag of `weights`, that are models.
    func choice(among models: [ModelFile], quantised tag: String?) -> ModelFile? {
        let split = splitPaths.filter { path in
            tag.map { Self.words(of: path).firstRange(of: Self.words(of: $0)) != nil } ?? true
        }
        guard Set((models.map(\.path) + split).map(Self.modelName)).count == 1 else { return nil }
        let isOpen = tag == nil && models.count + split.count > 1
        let paths = Set(models.map(\.path))
        let fitting = isOpen ? weights(endingIn: Self.usual).filter { paths.contains($0.path) } : models
        // `Q8_0` means `m-Q8_0`, and not `m-UD-Q8_0` beside it.
        guard let plain = fitting.first else { return nil }
        let length = Self.words(of: plain.path).count
        return fitting.dropFirst().allSatisfy { Self.words(of: $0.path).count > length } ? plain : nil
    }

    /// The words of a path that the quantisations of one model, and their parts, have in common.
    private static func modelName(in path: String) -> [Substring] {
        let all: [Substring] = path.split(separator: "/").flatMap { words(of: String($0)) }
        return all.filter { word in
            let numbersPart = word == "of" || (word.count == 5 && UInt(word) != nil)
            return !numbersPart && !isQuantisation(word) && !["ud", "i1", "imat"].contains(word)
        }
    }

    private func weights(endingIn tag: String) -> [ModelFile] {
        guard tag.first?.isLetter == true else { return [] }
        let wanted = Self.words(of: tag)
        let found = weights.filter { Self.words(of: $0.path).suffix(max(wanted.count, 1)) == wanted[...] }
        return Self.shortestFirst(found)
    }

    /// Whether a tag ends in a word such as `Q8_0` or `F16`.
    static func namesQuantisation(_ tag: String) -> Bool { words(of: tag).last.map(isQuantisation) == true }

    private static func isQuantisation(_ word: Substring) -> Bool {
        let kind = word.prefix { $0.isLetter }
        return kind != word && ["q", "iq", "tq", "f", "bf", "fp", "mxfp"].contains(kind)
    }

    private static func shortestFirst(_ files: [ModelFile]) -> [ModelFile] {
        files.sorted { words(of: $0.path).count < words(of: $1.path).count }
    }

    /// Whether the start of a GGUF file is that of a model, and not of an importance matrix, an adapter or a projector.
    /// Older files have no `general.type`.
    static func isModel(_ head: ByteBuffer) -> Bool {
        func text(_ text: String) -> [UInt8] { [UInt8(text.utf8.count), 0, 0, 0, 0, 0, 0, 0] + text.utf8 }
        let (bytes, key) = (Array(buffer: head), text("general.type") + [8, 0, 0, 0])
        return bytes.firstRange(of: key).map { bytes[$0.upperBound...].starts(with: text("model")) } ?? true
    }

    /// The words of a file's name, in small letters and without `gguf`.
    private static func words(of path: String) -> [Substring] {
        var name = String(path.lowercased().split(separator: "/").last ?? "").replacing("mmproj_", with: "mmproj-")
        // Only before these does `_` begin a word. Elsewhere it may be a part of a quantisation.
        for start in ["q", "iq", "mmproj"] { name.replace("_" + start, with: "-" + start) }
        return name.split { $0 == "-" || $0 == "." }.filter { $0 != "gguf" }
    }
}
