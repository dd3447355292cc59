package import HoldfastBase

extension FileContent {
    /// What to tell people about a pickle that may be a harmless text: many letters are opcodes, so a list of words
    /// such as "car, truck, cat, dog, bird" calls something when Python loads it. Nil for other files.
    package func doubt(about path: String) -> String? {
        let usual = [".pkl", ".pickle", ".pt", ".pth", ".bin", ".ckpt", ".joblib", ".npy", ".npz", ".gz", ".zip"]
        guard self == .pickle, !ModelPath.ends(path, in: usual) else { return nil }
        return "If it is a text, such as a list of words, it only reads like a pickle. An empty first line ends that, "
            + "if its readers skip such a line."
    }
}
