internal import CGateways

/// A mapping in YAML, parsed by libyaml. It refuses what PyYAML's `safe_load` refuses, but keeps scalars as text.
///
/// An alias is the index of its node, and is never expanded. So time and memory grow only with the length of the text.
struct YAMLDocument: Sendable {
    /// Why a text is no such document.
    struct Fault: Error {
        var reason: String
    }

    private enum Node {
        case null
        /// The key `<<`, whose value lends its fields to the mapping.
        case merge
        case text(String)
        /// Only a list of mappings can be merged.
        case list([Int], isOfMappings: Bool)
        /// Keys and values in turn.
        case mapping([Int])
    }

    private static let scalarTags = ["str", "null", "bool", "int", "float", "binary", "timestamp", "merge"]

    /// The root comes first.
    private var nodes: [Node] = []

    /// An empty text has no fields.
    ///
    /// - Parameter firstLine: the number that the first line has in messages.
    init(_ text: ArraySlice<UInt8>, firstLine: Int) throws(Fault) {
        // libyaml compares each of these directives with all others.
        let directives = text.indices.count { text[$0] == UInt8(ascii: "%") && text[$0...].starts(with: "%TAG".utf8) }
        guard directives <= Limits.yamlDepthMax else {
            throw Fault(reason: "it has too many %TAG directives")
        }
        try text.withUnsafeBufferPointer { (bytes) throws(Fault) in
            guard let start = bytes.baseAddress, !bytes.isEmpty else { return }
            // The parser keeps its own address.
            let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
            defer { parser.deallocate() }
            guard yaml_parser_initialize(parser) == 1 else { throw Fault(reason: "there is no memory to read it") }
            defer { yaml_parser_delete(parser) }
            yaml_parser_set_input_string(parser, start, bytes.count)
            try read(from: parser, firstLine: firstLine)
        }
        switch nodes.first {
        case nil, .null, .mapping: break
        default: throw Fault(reason: "it must consist of fields of the form 'name: value'")
        }
    }

    /// The text of a field, or the texts in its list, as far as they are within the limits.
    func texts(of key: String) -> [String] {
        guard let value = value(of: key) else { return [] }
        let items = if case .list(let items, _) = nodes[value] { items } else { [value] }
        return items.prefix(Limits.cardItemsMax).compactMap {
            guard case .text(let text) = nodes[$0], (1...Limits.cardValueBytesMax).contains(text.utf8.count) else {
                return nil
            }
            return text
        }
    }

    /// A mapping's own fields come before merged ones, and of two equal keys the later one counts.
    private func value(of key: String) -> Int? {
        var (waiting, seen) = (nodes.isEmpty ? [] : [0], Set<Int>())
        while let next = waiting.popLast() {
            guard seen.insert(next).inserted else { continue }
            if case .list(let items, _) = nodes[next] { waiting += items.reversed() }
            guard case .mapping(let items) = nodes[next] else { continue }
            var found: Int?
            for place in stride(from: 0, to: items.count, by: 2) {
                if case .merge = nodes[items[place]] { waiting.append(items[place + 1]) }
                if case .text(let name) = nodes[items[place]], name.utf8.elementsEqual(key.utf8) {
                    found = items[place + 1]
                }
            }
            if let found { return found }
        }
        return nil
    }

    // MARK: Reading events

    private mutating func read(from parser: UnsafeMutablePointer<yaml_parser_t>, firstLine: Int) throws(Fault) {
        var (open, anchors, count) = ([(node: Int, items: [Int])](), [String: Int](), 0)
        while true {
            var event = yaml_event_t()
            guard yaml_parser_parse(parser, &event) == 1 else {
                let problem = parser.pointee.problem.map { String(cString: $0) } ?? "there is no memory to read it"
                let hasLine = parser.pointee.error != YAML_READER_ERROR
                throw Fault(
                    reason: problem + (hasLine ? " in line \(parser.pointee.problem_mark.line + firstLine)" : ""))
            }
            defer { yaml_event_delete(&event) }
            let line = event.start_mark.line + firstLine
            func fault(_ what: String) -> Fault { Fault(reason: "\(what) in line \(line)") }

            let index: Int
            switch event.type {
            case YAML_STREAM_END_EVENT: return
            case YAML_DOCUMENT_START_EVENT where !nodes.isEmpty: throw fault("a second document begins")
            case YAML_ALIAS_EVENT:
                guard let known = anchors[String(cString: event.data.alias.anchor)] else {
                    throw fault("an alias has no anchor")
                }
                index = known
            case YAML_SCALAR_EVENT, YAML_SEQUENCE_START_EVENT, YAML_MAPPING_START_EVENT:
                guard let (node, anchor) = Self.node(begunBy: event) else { throw fault("a tag is unknown") }
                index = nodes.count
                nodes.append(node)
                if let anchor, anchors.updateValue(index, forKey: String(cString: anchor)) != nil {
                    throw fault("an anchor is defined again")
                }
            case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT:
                let (node, items) = open.removeLast()
                let isList = event.type == YAML_SEQUENCE_END_EVENT
                if !isList, let flaw = flaw(inMapping: items) { throw fault("\(flaw), in the mapping that ends") }
                nodes[node] = isList ? .list(items, isOfMappings: items.allSatisfy(isMapping)) : .mapping(items)
                continue
            default: continue
            }
            count += 1
            guard count <= Limits.yamlValuesMax else { throw fault("it exceeds \(Limits.yamlValuesMax) values") }
            if !open.isEmpty { open[open.count - 1].items.append(index) }
            guard event.type == YAML_SEQUENCE_START_EVENT || event.type == YAML_MAPPING_START_EVENT else { continue }
            open.append((index, []))
            guard open.count <= Limits.yamlDepthMax else {
                throw fault("it is nested more than \(Limits.yamlDepthMax) deep")
            }
        }
    }

    /// Nil if the event's tag does not fit. The anchor lives as long as the event.
    private static func node(begunBy event: yaml_event_t) -> (node: Node, anchor: UnsafeMutablePointer<UInt8>?)? {
        func fits(_ tag: UnsafeMutablePointer<UInt8>?, _ names: [String]) -> Bool {
            guard let tag = tag.map({ String(cString: $0) }) else { return true }
            return tag == "!" || names.contains { tag == "tag:yaml.org,2002:" + $0 }
        }
        switch event.type {
        case YAML_SEQUENCE_START_EVENT:
            let start = event.data.sequence_start
            return fits(start.tag, ["seq", "omap", "pairs"]) ? (.list([], isOfMappings: true), start.anchor) : nil
        case YAML_MAPPING_START_EVENT:
            let start = event.data.mapping_start
            return fits(start.tag, ["map", "set"]) ? (.mapping([]), start.anchor) : nil
        default:
            let scalar = event.data.scalar
            guard fits(scalar.tag, scalarTags) else { return nil }
            let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
            func hasType(_ name: String, _ spellings: [String]) -> Bool {
                scalar.plain_implicit == 1 ? spellings.contains(text) : scalar.tag != nil && fits(scalar.tag, [name])
            }
            if hasType("null", ["", "~", "null", "Null", "NULL"]) { return (.null, scalar.anchor) }
            return (hasType("merge", ["<<"]) ? .merge : .text(text), scalar.anchor)
        }
    }

    private func flaw(inMapping items: [Int]) -> String? {
        for place in stride(from: 0, to: items.count, by: 2) {
            switch (nodes[items[place]], nodes[items[place + 1]]) {
            case (.list, _), (.mapping, _): return "a key is a list or a mapping"
            case (.merge, .mapping), (.merge, .list(_, isOfMappings: true)): continue
            case (.merge, _): return "'<<' needs a mapping or a list of mappings"
            default: continue
            }
        }
        return nil
    }

    private func isMapping(_ index: Int) -> Bool { if case .mapping = nodes[index] { true } else { false } }
}
