/// The element types of safetensors, and then the quantised ones of GGUF; the raw value is the name in its format.
package enum ElementType: String, Sendable, Hashable, CaseIterable {
    case bool = "BOOL"
    case f4 = "F4"
    case f6E2M3 = "F6_E2M3"
    case f6E3M2 = "F6_E3M2"
    case u8 = "U8"
    case i8 = "I8"
    case f8E5M2 = "F8_E5M2"
    case f8E4M3 = "F8_E4M3"
    case f8E8M0 = "F8_E8M0"
    case f8E4M3FNUZ = "F8_E4M3FNUZ"
    case f8E5M2FNUZ = "F8_E5M2FNUZ"
    case i16 = "I16"
    case u16 = "U16"
    case f16 = "F16"
    case bf16 = "BF16"
    case i32 = "I32"
    case u32 = "U32"
    case f32 = "F32"
    case c64 = "C64"
    case f64 = "F64"
    case i64 = "I64"
    case u64 = "U64"
    case q4v0 = "Q4_0"
    case q4v1 = "Q4_1"
    case q5v0 = "Q5_0"
    case q5v1 = "Q5_1"
    case q8v0 = "Q8_0"
    case q2K = "Q2_K"
    case q3K = "Q3_K"
    case q4K = "Q4_K"
    case q5K = "Q5_K"
    case q6K = "Q6_K"
    case q8K = "Q8_K"
    case iq2XXS = "IQ2_XXS"
    case iq2XS = "IQ2_XS"
    case iq3XXS = "IQ3_XXS"
    case iq1S = "IQ1_S"
    case iq4NL = "IQ4_NL"
    case iq3S = "IQ3_S"
    case iq2S = "IQ2_S"
    case iq4XS = "IQ4_XS"
    case iq1M = "IQ1_M"
    case tq1v0 = "TQ1_0"
    case tq2v0 = "TQ2_0"
    case mxfp4 = "MXFP4"
    case nvfp4 = "NVFP4"
    case q1v0 = "Q1_0"
    case q8v1 = "Q8_1"
    case q2v0 = "Q2_0"

    /// Whether every release reads this type in a manifest. A type that is added must not be written there.
    var fitsManifest: Bool { code <= Self.q1v0.code && self != .q8v1 }

    /// The byte that stands for the type in a manifest; never reused.
    package var code: UInt8 { layout.code }
    /// How many elements are stored together: 1, except for the quantised types.
    package var blockElements: UInt64 { layout.elements }
    /// Bits of one such block; blocks narrower than a byte are packed.
    package var bits: UInt64 { layout.bits }

    /// The code of a quantised type is 64 plus its number in GGUF.
    private var layout: (code: UInt8, elements: UInt64, bits: UInt64) {
        switch self {
        case .bool: (1, 1, 8)
        case .f4: (2, 1, 4)
        case .f6E2M3: (3, 1, 6)
        case .f6E3M2: (4, 1, 6)
        case .u8: (5, 1, 8)
        case .i8: (6, 1, 8)
        case .f8E5M2: (7, 1, 8)
        case .f8E4M3: (8, 1, 8)
        case .f8E8M0: (9, 1, 8)
        case .f8E4M3FNUZ: (10, 1, 8)
        case .f8E5M2FNUZ: (11, 1, 8)
        case .i16: (12, 1, 16)
        case .u16: (13, 1, 16)
        case .f16: (14, 1, 16)
        case .bf16: (15, 1, 16)
        case .i32: (16, 1, 32)
        case .u32: (17, 1, 32)
        case .f32: (18, 1, 32)
        case .c64: (19, 1, 64)
        case .f64: (20, 1, 64)
        case .i64: (21, 1, 64)
        case .u64: (22, 1, 64)
        case .q4v0: (66, 32, 144)
        case .q4v1: (67, 32, 160)
        case .q5v0: (70, 32, 176)
        case .q5v1: (71, 32, 192)
        case .q8v0: (72, 32, 272)
        case .q2K: (74, 256, 672)
        case .q3K: (75, 256, 880)
        case .q4K: (76, 256, 1152)
        case .q5K: (77, 256, 1408)
        case .q6K: (78, 256, 1680)
        case .q8K: (79, 256, 2336)
        case .iq2XXS: (80, 256, 528)
        case .iq2XS: (81, 256, 592)
        case .iq3XXS: (82, 256, 784)
        case .iq1S: (83, 256, 400)
        case .iq4NL: (84, 32, 144)
        case .iq3S: (85, 256, 880)
        case .iq2S: (86, 256, 656)
        case .iq4XS: (87, 256, 1088)
        case .iq1M: (93, 256, 448)
        case .tq1v0: (98, 256, 432)
        case .tq2v0: (99, 256, 528)
        case .mxfp4: (103, 32, 136)
        case .nvfp4: (104, 64, 288)
        case .q1v0: (105, 128, 144)
        case .q8v1: (73, 32, 288)
        case .q2v0: (106, 64, 144)
        }
    }

    /// The type of a number in a GGUF file, or nil for one that Holdfast does not know.
    package init?(gguf number: UInt64) {
        let plain: [UInt64: ElementType] = [
            0: .f32, 1: .f16, 24: .i8, 25: .i16, 26: .i32, 27: .i64, 28: .f64, 30: .bf16,
        ]
        guard number < 192, let type = plain[number] ?? ElementType(code: 64 + UInt8(number)) else { return nil }
        self = type
    }

    /// The type of a manifest's byte, or nil for one that is not assigned.
    package init?(code: UInt8) {
        guard let type = ElementType.allCases.first(where: { $0.code == code }) else { return nil }
        self = type
    }

    /// How large a tensor of this type is.
    package enum Size: Equatable {
        /// So many bytes.
        case bytes(UInt64)
        /// The number of elements or bytes does not fit 64 bits.
        case overflow
        /// The elements do not fill whole bytes, or whole blocks.
        case partialByte
    }

    /// The size of a tensor of `shape`; an empty shape is a scalar.
    package func size(of shape: [UInt64]) -> Size {
        // A zero dimension makes the product zero whatever the others are, so it is looked for before anything overflows.
        if shape.contains(0) { return .bytes(0) }
        var elements: UInt64 = 1
        for length in shape {
            let (product, overflow) = elements.multipliedReportingOverflow(by: length)
            if overflow { return .overflow }
            elements = product
        }
        guard elements % blockElements == 0 else { return .partialByte }
        let (total, overflow) = (elements / blockElements).multipliedReportingOverflow(by: bits)
        if overflow { return .overflow }
        return total % 8 == 0 ? .bytes(total / 8) : .partialByte
    }
}
