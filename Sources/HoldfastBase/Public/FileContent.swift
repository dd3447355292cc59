package import ReplicaCore

/// What a file is. The leader looked at its bytes when the version was published.
public enum FileContent: String, Sendable, Hashable, CustomStringConvertible {
    /// Nothing that Holdfast recognises, such as a text or an image.
    case unknown
    /// Data that has this format to its last byte.
    case safetensors, gguf, json
    /// A Jinja template, alone or in a GGUF or JSON file.
    case template
    /// JSON that tells the loader to import code, as `auto_map` does.
    case remoteCode
    /// A file that is named as JSON, and is something else.
    case notJSON
    /// A container that Holdfast does not open, such as tar, xz or HDF5.
    case archive
    /// A file that was too large or too odd to check.
    case unchecked
    /// A pickle, also inside an archive.
    case pickle
    /// Machine code, Python, a script, or a Keras model with a Lambda layer.
    case program, python, script, keras

    /// Whether loading the file runs code for certain. `ModelFile.isMarked` also covers files that may.
    public var runsCode: Bool { [.pickle, .program, .python, .script, .keras].contains(self) }

    /// Words for people.
    public var description: String {
        switch self {
        case .gguf, .json: rawValue.uppercased()
        case .remoteCode: "config"
        case .notJSON: "not JSON"
        case .python: "Python"
        case .keras: "Keras Lambda"
        default: rawValue
        }
    }

    package init(_ mark: FileMark) {
        self =
            switch mark {
            case .unknown: .unknown
            case .safetensors: .safetensors
            case .gguf: .gguf
            case .json: .json
            case .template: .template
            case .remoteCode: .remoteCode
            case .notJSON: .notJSON
            case .archive: .archive
            case .unchecked: .unchecked
            case .pickle: .pickle
            case .program: .program
            case .python: .python
            case .script: .script
            case .keras: .keras
            }
    }
}
