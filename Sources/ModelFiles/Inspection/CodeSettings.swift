internal import HoldfastBase

/// Finds settings that make a loader call code, in YAML and in the metadata of safetensors.
enum CodeSettings {
    /// Loaders find YAML by its name.
    static let yamlEndings = [".yaml", ".yml"]
    /// Hydra calls whatever this key names.
    static let target = "_target_"
    /// The tags of PyYAML and HyperPyYAML that import or call, and the directive that gives a tag another spelling.
    private static let tags = ["!python/", "2002:python", "!new:", "!apply:", "!name:", "!module:", "%TAG"]
        .map { Array($0.utf8) }
    /// More than any tag has, and than the key with its two neighbours.
    private static let overlapBytes = 16

    /// Whether a key or a text of the metadata has such a setting. A text there is often a whole configuration.
    static func areIn(_ notes: [SafetensorsHeader.Note]) -> Bool {
        notes.contains { areIn(Array(" \($0.key) \($0.value) ".utf8)) }
    }

    /// Whether a YAML file has such a setting anywhere.
    static func areIn(yaml file: FileBytes) throws(HoldfastError) -> Bool {
        var text: [UInt8] = [0x20]
        for offset in stride(from: 0, to: file.count, by: InspectionLimits.headBytes) {
            // Without its zeros, UTF-16 reads like ASCII.
            let next = try file.read(InspectionLimits.headBytes, at: offset).filter { $0 != 0 }
            text = Array(text.suffix(overlapBytes)) + next
            if areIn(text) { return true }
        }
        return false
    }

    private static func areIn(_ text: [UInt8]) -> Bool {
        func isInWord(_ byte: UInt8) -> Bool {
            (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte) || byte == UInt8(ascii: "_")
        }
        return text.indices.contains { place in
            switch Unicode.Scalar(text[place]) {
            case "!", "2", "%": return tags.contains { text[place...].starts(with: $0) }
            case "_":
                // `lora_target_modules` is another word. An escaped line break before the key is no part of a word.
                let end = place + target.utf8.count
                guard place > 0, end < text.count, text[place...].starts(with: target.utf8) else { return false }
                let isEscape = place > 1 && text[place - 2] == UInt8(ascii: "\\")
                return (isEscape || !isInWord(text[place - 1])) && !isInWord(text[end])
            default: return false
            }
        }
    }
}
