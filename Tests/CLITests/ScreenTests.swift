import Testing

@testable import HoldfastCLI

@Suite struct ScreenTests {
    @Test func `a sentence is broken between words, and a command is not`() {
        let expected = [
            "one two three four five six seven": "one two three four five\nsix seven",
            "state  one two three four five": "state  one two three\n       four five",
            "Run: holdfast model pull a-long-name ./dir": "Run:\nholdfast model pull a-long-name ./dir",
            "  holdfast model pull a-long-name ./dir": "  holdfast model pull a-long-name ./dir",
            "Look at 'holdfast model list', then go on.": "Look at\n'holdfast model list',\nthen go on.",
        ]
        for (text, wrapped) in expected { #expect(Screen.wrapped(text, columns: 24) == wrapped) }
    }

    @Test func `a table shortens its widest text, and shows everything with --wide`() {
        let name = "first" + String(repeating: "x", count: 1000) + "last"
        var table = Table([("NAME", .left), ("SIZE", .right), ("TYPE", .left), ("HASH", .left)], wideOnly: ["HASH"])
        table.add([name, "123456789012", "a short text", "abcd"])
        #expect(table.lines[1].count == Screen.columns(of: 1) ?? 80)
        #expect(table.lines[1].hasPrefix("firstx") && table.lines[1].hasSuffix("xlast  123456789012  a short text"))
        #expect(Screen.$isWide.withValue(true) { table.lines[1] } == name + "  123456789012  a short text  abcd")
    }
}
