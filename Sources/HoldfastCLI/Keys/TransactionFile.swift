internal import Foundation
internal import Holdfast

/// The JSON file of `key transaction`: `{"compare":[…],"then":[…],"else":[…]}`, described in `Docs/Reference/CLI.md`.
///
/// A name that the format does not know is refused, so that a misspelt condition is never simply left out.
struct TransactionFile {
    /// The transaction that the file describes.
    let transaction: Transaction

    /// Reads the text of a file.
    init(parsing bytes: [UInt8]) throws(Failure) {
        do {
            try TypedJSON.check(bytes)
            let body = try JSONDecoder().decode(Body.self, from: Data(bytes))
            transaction = Transaction(
                compare: body.compare.map(\.value), then: body.then.map(\.value), otherwise: body.otherwise.map(\.value)
            )
        } catch let error as TypedJSON.Mistake {
            throw .usage(
                "The transaction is not valid (line \(error.line), column \(error.column): \(error.sentence)). "
                    + "See: holdfast key transaction --help")
        } catch {
            let sentence = (error as? Mistake)?.description ?? "it is not JSON"
            throw .usage("The transaction is not valid (\(sentence)). See: holdfast key transaction --help")
        }
    }
}

/// What is wrong with valid JSON, and where.
private struct Mistake: Error, CustomStringConvertible {
    let description: String

    init(_ sentence: String, at place: [any CodingKey]) {
        let path = place.map { $0.intValue.map { "[\($0)]" } ?? ".\($0.stringValue)" }.joined()
        description = path.isEmpty ? sentence : "at \(path): \(sentence)"
    }
}

/// Any name of a JSON object.
private struct Name: CodingKey {
    let stringValue: String
    let intValue: Int? = nil

    init(stringValue: String) { self.stringValue = stringValue }
    init(_ name: String) { stringValue = name }
    init?(intValue: Int) { nil }
}

private typealias Object = KeyedDecodingContainer<Name>

extension KeyedDecodingContainer where K == Name {
    fileprivate init(_ decoder: any Decoder, allowing names: Set<String>? = nil) throws {
        do {
            self = try decoder.container(keyedBy: Name.self)
        } catch {
            throw Mistake("this must be an object in braces", at: decoder.codingPath)
        }
        if let names, let unknown = Set(allKeys.map(\.stringValue)).subtracting(names).min() {
            throw wrong("'\(unknown)' is not known here; use \(names.sorted().joined(separator: ", "))")
        }
    }

    fileprivate func has(_ name: String) -> Bool { contains(Name(name)) }

    /// The value of a name; nil if it is missing or null.
    fileprivate func optional<Value: Decodable>(_ name: String, is kind: String) throws -> Value? {
        do {
            return try decodeIfPresent(Value.self, forKey: Name(name))
        } catch {
            throw error as? Mistake ?? wrong("'\(name)' must be \(kind)")
        }
    }

    fileprivate func string(_ name: String) throws -> String { try required(name, is: "text in double quotes") }

    fileprivate func number(_ name: String) throws -> UInt64 { try required(name, is: "a whole number, 0 or more") }

    fileprivate func list<Item: Decodable>(_ name: String) throws -> [Item] {
        try optional(name, is: "a list in square brackets") ?? []
    }

    fileprivate func bytes(_ name: String) throws -> [UInt8] {
        let text = try string(name)
        switch try optional("encoding", is: "utf8 or base64") ?? "utf8" {
        case "utf8": return Array(text.utf8)
        case "base64":
            guard let data = Data(base64Encoded: text) else { throw wrong("'\(name)' is not base64") }
            return Array(data)
        case let other: throw wrong("the encoding '\(other)' is neither utf8 nor base64")
        }
    }

    fileprivate func wrong(_ sentence: String) -> Mistake { Mistake(sentence, at: codingPath) }

    private func required<Value: Decodable>(_ name: String, is kind: String) throws -> Value {
        guard let value: Value = try optional(name, is: kind) else { throw wrong("'\(name)' is missing") }
        return value
    }
}

private struct Body: Decodable {
    var compare: [CompareItem]
    var then: [OperationItem]
    var otherwise: [OperationItem]

    init(from decoder: any Decoder) throws {
        let object = try Object(decoder, allowing: ["compare", "then", "else"])
        compare = try object.list("compare")
        then = try object.list("then")
        otherwise = try object.list("else")
    }
}

private struct CompareItem: Decodable {
    var value: Transaction.Compare

    init(from decoder: any Decoder) throws {
        let targets = ["revision", "createRevision", "version", "value"]
        let object = try Object(decoder, allowing: Set(targets + ["key", "is", "encoding"]))
        let present = targets.filter { object.has($0) }
        guard let name = present.first, present.count == 1 else {
            throw object.wrong("a compare names exactly one of \(targets.joined(separator: ", "))")
        }
        let target: Transaction.Compare.Target =
            switch name {
            case "revision": .revision(try object.number(name))
            case "createRevision": .createRevision(try object.number(name))
            case "version": .version(try object.number(name))
            default: .value(try object.bytes("value"))
            }
        let word = object.has("is") ? try object.string("is") : Transaction.Compare.Relation.equal.rawValue
        guard let relation = Transaction.Compare.Relation(rawValue: word) else {
            throw object.wrong("'\(word)' must be equal, notEqual, less or greater")
        }
        value = Transaction.Compare(Key(try object.string("key")), relation, target)
    }
}

private struct OperationItem: Decodable {
    var value: Transaction.Operation

    init(from decoder: any Decoder) throws {
        let scopeNames = ["key", "prefix", "from", "below"]
        let kind = try Object(decoder).string("op")
        switch kind {
        case "put":
            let object = try Object(decoder, allowing: ["op", "key", "value", "encoding"])
            value = .put(Key(try object.string("key")), try object.bytes("value"))
        case "delete":
            value = .delete(try Self.scope(try Object(decoder, allowing: Set(scopeNames + ["op"]))))
        case "get":
            let object = try Object(decoder, allowing: Set(scopeNames + ["op", "limit"]))
            let limit: Int = try object.optional("limit", is: "a whole number") ?? 0
            guard limit >= 0 else { throw object.wrong("a limit is 0 (no limit) or more") }
            value = .get(try Self.scope(object), limit: limit)
        default:
            throw Mistake("'\(kind)' must be put, delete or get", at: decoder.codingPath)
        }
    }

    private static func scope(_ object: Object) throws -> KeyScope {
        switch (object.has("key"), object.has("prefix"), object.has("from"), object.has("below")) {
        case (true, false, false, false): return .key(Key(try object.string("key")))
        case (false, true, false, false): return .prefix(Key(try object.string("prefix")))
        case (false, false, true, true):
            return .range(from: Key(try object.string("from")), below: Key(try object.string("below")))
        default: throw object.wrong("name key, or prefix, or from and below")
        }
    }
}
