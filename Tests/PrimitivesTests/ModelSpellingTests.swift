import Primitives
import Testing

@Suite struct ModelSpellingTests {
    @Test func `a pushed name is at home in any case, and an exact one stands alone`() {
        func spelling(_ name: String, _ change: (inout ModelSpelling) -> Void) -> ModelSpelling {
            var spelling = ModelSpelling(name: name)
            change(&spelling)
            return spelling
        }
        let (first, second) = (
            spelling("Ab") { ($0.wasPushed, $0.holdsPushed) = (true, true) }, spelling("AB") { $0.wasPushed = true }
        )
        let (fetched, pointer) = (spelling("ab") { $0.holdsFetched = true }, spelling("aB") { $0.sameAs = "org/ab" })
        #expect(ModelSpelling.home(of: "ab", among: [second, first, fetched]) { _ in true } == (["Ab"], "ab"))
        #expect(
            ModelSpelling.home(of: "ab", among: [second]) { _ in true } == (["AB"], nil), "a deleted name stays at home"
        )
        let twin = spelling("AB") { ($0.wasPushed, $0.holdsPushed) = (true, true) }
        #expect(ModelSpelling.home(of: "AB", among: [twin, first]) { _ in true }.pushed == ["AB"])
        #expect(ModelSpelling.home(of: "ab", among: [twin, first]) { _ in true }.pushed == ["AB", "Ab"])
        #expect(ModelSpelling.home(of: "AB", among: [pointer]) { _ in true } == ([], "org/ab"))
        #expect(ModelSpelling.home(of: "AB", among: [pointer, fetched]) { _ in false } == ([], nil))
    }
}
