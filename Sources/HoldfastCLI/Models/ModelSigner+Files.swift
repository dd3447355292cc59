internal import Holdfast

extension ModelSigner {
    /// Every key and certificate in these PEM files.
    static func all(inFiles paths: [String]) throws(HoldfastError) -> [ModelSigner] {
        var signers: [ModelSigner] = []
        for path in paths {
            let pem = String(decoding: try SigningFile.read(path), as: UTF8.self)
            signers += try all(name: name(ofFile: path), pem: pem)
        }
        return signers
    }

    /// What a signer is called that comes from this file.
    static func name(ofFile path: String) -> String {
        let name = (path.split(separator: "/").last ?? "").drop { !($0.isASCII && ($0.isLetter || $0.isNumber)) }
            .map { $0.isASCII && ($0.isLetter || $0.isNumber || "._".contains($0)) ? $0 : "-" }
        return String(name.prefix(64))
    }
}
