internal import Holdfast
internal import NIOHTTP1

/// The files of a version that ollama can use.
struct OllamaFiles: Sendable {
    /// The GGUF files that are a whole model each.
    let weights: [ModelFile]
    /// What goes with any of them.
    private let extras: [(role: String, file: ModelFile)]

    /// The quantisation that ollama's own library gives by default.
    private static let usual = "Q4_K_M"

    init(_ files: [ModelFile]) {
        let all = files.filter { $0.bytes > 0 && ($0.content == .gguf || $0.path.lowercased().hasSuffix(".gguf")) }
        func isProjector(_ file: ModelFile) -> Bool { Self.words(of: file).contains("mmproj") }
        // One of several parts ends like `-00001-of-00003.gguf`.
        func isPart(_ file: ModelFile) -> Bool {
            let end = Self.words(of: file).suffix(3).map { UInt($0) == nil ? String($0) : "\($0.count)" }
            return end == ["5", "of", "5"]
        }
        weights = all.filter { !isProjector($0) && !isPart($0) }
        var extras = all.first(where: isProjector).map { [(role: "projector", file: $0)] } ?? []
        for role in ["template", "system", "params"] {
            if let file = files.file(at: role), file.bytes > 0 { extras.append((role, file)) }
        }
        self.extras = extras
    }

    /// The image with one of `weights`.
    func image(of file: ModelFile) -> OCIImage { OCIImage(forOllama: [("model", file)] + extras) }

    /// The weights whose name ends in this quantisation, such as `Q8_0`.
    func weights(quantised word: String) -> ModelFile? {
        guard word.first?.isLetter == true else { return nil }
        return weights.first { Self.words(of: $0).last == word.lowercased()[...] }
    }

    /// The weights that a client gets which names no quantisation.
    func usualWeights() throws -> ModelFile {
        guard let found = weights(quantised: Self.usual) ?? weights.min(by: { $0.bytes < $1.bytes }) else {
            throw Refusal(
                .unprocessableEntity, code: "UNSUPPORTED",
                "This version has no model in one GGUF file, and ollama needs that. Convert or merge the weights with "
                    + "the tools of llama.cpp, and push the result.")
        }
        return found
    }

    /// The words of a file's name, in small letters and without `gguf`.
    private static func words(of file: ModelFile) -> [Substring] {
        let name = file.path.lowercased().split(separator: "/").last ?? ""
        return name.split { $0 == "-" || $0 == "." }.filter { $0 != "gguf" }
    }
}
