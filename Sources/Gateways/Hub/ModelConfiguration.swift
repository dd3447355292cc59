internal import NIOCore

/// Guesses a model's task from its `config.json`.
struct ModelConfiguration: Decodable {
    /// A value of which only the presence matters.
    struct Ignored: Decodable {
        init(from decoder: any Decoder) {}
    }

    var architectures: [String]?
    var modelType: String?
    var vision, audio, channels: Ignored?

    enum CodingKeys: String, CodingKey {
        case architectures, modelType = "model_type", vision = "vision_config", audio = "audio_config"
        case channels = "num_channels"
    }

    /// Maps the suffix of a class name to its task.
    private static let tasks: KeyValuePairs = [
        "ForCausalLM": "text-generation", "LMHeadModel": "text-generation", "ForMaskedLM": "fill-mask",
        "ForAudioClassification": "audio-classification", "ForVideoClassification": "video-classification",
        "ForSequenceClassification": "text-classification", "ForTokenClassification": "token-classification",
        "ForQuestionAnswering": "question-answering", "ForImageClassification": "image-classification",
        "ForObjectDetection": "object-detection", "Segmentation": "image-segmentation",
        "ForDepthEstimation": "depth-estimation", "ForCTC": "automatic-speech-recognition",
        "ForSpeechToText": "automatic-speech-recognition", "ForTextToSpeech": "text-to-speech",
        "CLIPModel": "zero-shot-image-classification",
    ]

    /// Exceptions to `tasks`, from the auto classes of transformers. `families` lists prefixes of class names.
    private static let exceptions: [(ending: String, task: String, families: String)] = [
        ("ForSequenceClassification", "audio-classification", "Data2VecAudio Hubert SEW UniSpeech Wav2Vec2 WavLM"),
        ("ForQuestionAnswering", "visual-question-answering", "Blip Vilt"),
        ("ForQuestionAnswering", "table-question-answering", "Tapas"),
        ("ForQuestionAnswering", "document-question-answering", "LayoutLM"),
        ("ForObjectDetection", "zero-shot-object-detection", "GroundingDino MMGroundingDino OmDet Owl"),
        ("Generation", "automatic-speech-recognition", "Canary CohereAsr FunAsr Kyutai Moonshine Speech2Text Whisper"),
        ("Generation", "text-to-speech", "Csm DiaFor GradiumPhonon HiggsAudio PocketTTS VibeVoiceFor"),
        ("Generation", "text-to-audio", "Musicgen"),
        ("Generation", "any-to-any", "Qwen2_5Omni Qwen3Omni"),
        ("LMHeadModel", "fill-mask", "Flaubert"),
        ("Model", "text-to-speech", "Bark FastSpeech2 Vits"),
        ("Model", "automatic-speech-recognition", "SpeechEncoderDecoder"),
        ("Model", "image-text-to-text", "VisionEncoderDecoder"),
        ("Model", "text2text-generation", "EncoderDecoder MarianMT"),
    ]

    /// The narrower tasks that one class serves. Only a card's tags tell them apart.
    private static let variants: [String: [String]] = [
        "text-classification": ["zero-shot-classification"], "text2text-generation": ["summarization", "translation"],
    ]

    /// Nil unless transformers has written it. Python writes `Infinity` and `NaN`, which JSON lacks.
    static func read(_ json: ByteBuffer) -> ModelConfiguration? {
        let plain = Array(buffer: json).replacing("Infinity".utf8, with: "0".utf8).replacing("NaN".utf8, with: "0".utf8)
        let found = try? Visit.decode(
            Self.self, from: ByteBuffer(bytes: plain), valuesMax: Limits.configurationValuesMax)
        return found?.modelType != nil || found?.architectures != nil ? found : nil
    }

    /// Nil if the class does not tell.
    func task(tags: [String]) -> String? {
        taskOfClass.map { task in Self.variants[task]?.first(where: tags.contains) ?? task }
    }

    private var taskOfClass: String? {
        let name = architectures?.first ?? ""
        let exception = Self.exceptions.first { rule in
            name.hasSuffix(rule.ending) && rule.families.split(separator: " ").contains { name.starts(with: $0) }
        }
        if let task = exception?.task ?? Self.tasks.first(where: { name.hasSuffix($0.key) })?.value { return task }
        if name.hasSuffix("ForConditionalGeneration") {
            return vision != nil ? "image-text-to-text" : audio == nil ? "text2text-generation" : nil
        }
        guard name.hasSuffix("Model"), vision == nil else { return nil }
        return channels == nil ? "feature-extraction" : "image-feature-extraction"
    }
}
