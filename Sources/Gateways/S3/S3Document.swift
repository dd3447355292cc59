internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// An answer in S3's XML. Text is escaped as it is added.
struct S3Document {
    private let root: String
    private var bytes = ByteBuffer(string: #"<?xml version="1.0" encoding="UTF-8"?>"# + "\n")

    init(_ root: String) {
        self.root = root
        // botocore does not recognise an error that has a namespace.
        let space = root == "Error" ? "" : #" xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#
        bytes.writeString("<\(root)\(space)>")
    }

    /// Adds an element, unless its text is nil.
    ///
    /// XML cannot hold most control characters, so they are replaced. A key must stay exact. As in S3 it gets
    /// references to them, which tell rclone to ask again with `encoding-type=url`.
    mutating func add(_ name: String, _ text: String?, isKey: Bool = false) {
        guard let text else { return }
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": escaped += "&amp;"
            case "<": escaped += "&lt;"
            case ">": escaped += "&gt;"
            case "\t", "\n", "\r": escaped += "&#\(scalar.value);"
            case "\0"..<" ", "\u{FFFE}", "\u{FFFF}": escaped += isKey ? "&#\(scalar.value);" : "\u{FFFD}"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        bytes.writeString("<\(name)>\(escaped)</\(name)>")
    }

    /// Adds an element that holds others.
    mutating func group(_ name: String, _ fill: (inout S3Document) -> Void) {
        bytes.writeString("<\(name)>")
        fill(&self)
        bytes.writeString("</\(name)>")
    }

    func response(_ status: HTTPResponseStatus = .ok, headers: HTTPHeaders = [:]) -> WebResponse {
        var (body, headers) = (bytes, headers)
        body.writeString("</\(root)>")
        headers.replaceOrAdd(name: "Content-Type", value: "application/xml")
        return WebResponse(status, headers: headers, body: body)
    }
}
