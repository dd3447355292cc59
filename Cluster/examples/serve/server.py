"""Serves the sentence embeddings of a model, and changes the model when its alias moves.

    python server.py all-minilm@prod ./models
    curl localhost:8000/predict -d '{"texts": ["Hello, world"]}'
    curl localhost:8000/health

It uses your login, or HOLDFAST_ENDPOINT and HOLDFAST_TOKEN_FILE. A token that can only read the model is enough.
Each version needs the files onnx/model.onnx and tokenizer.json, as in Xenova/all-MiniLM-L6-v2.
"""

import argparse
import json
import logging
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

# onnxruntime reports to its maker, unless this is set before the import.
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")

import flask
import holdfast
import numpy as np
import onnxruntime
import tokenizers
import waitress
from werkzeug.exceptions import RequestEntityTooLarge

TEXTS_MAX = 64
CHARACTERS_MAX = 10_000
TOKENS_MAX = 256  # As in sentence-transformers, the rest of a longer text does not count.
BODY_BYTES_MAX = 8 << 20  # JSON needs up to 12 bytes for a character.


class Engine:
    """One version, loaded and tried. It never changes, so an answer cannot mix two versions."""

    def __init__(self, model: holdfast.Model) -> None:
        self.model = model  # The version's files stay on disk while we hold it.
        tokenizer = tokenizers.Tokenizer.from_file(Path(model.path, "tokenizer.json"))
        tokenizer.padding, tokenizer.truncation = None, tokenizers.Truncation(TOKENS_MAX)
        self.tokenizer = tokenizer.compile()
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1  # Each request has a thread of its own.
        self.session = onnxruntime.InferenceSession(Path(model.path, "onnx/model.onnx"), options)
        if not np.isfinite(self.embed("Does this version work?")).all():
            raise ValueError("Its embeddings are not numbers.")

    def embed(self, text: str) -> list[float]:
        """The mean of the tokens' vectors, scaled to length 1."""
        ids = np.array([self.tokenizer.encode(text).ids], dtype=np.int64)
        inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
        mean = self.session.run(None, inputs)[0][0].mean(axis=0)
        return [float(number) for number in mean / np.linalg.norm(mean)]


def check(tried: Engine) -> None:
    """Raises unless sentences of one meaning lie closer together than others. A rollout is then undone."""
    cat, kitten, tax = map(tried.embed, ["A cat sleeps.", "Kittens take naps", "A tax is due."])
    if np.dot(cat, kitten) - np.dot(cat, tax) < 0.2:
        raise ValueError("It cannot tell a kitten from a tax.")


app = flask.Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = BODY_BYTES_MAX
engine: Engine
refused: dict[str, str] | None = None


def working(models: Iterator[holdfast.Model]) -> Iterator[Engine]:
    """Loads each version, and leaves out the broken ones."""
    global refused
    for model in models:
        try:
            yield Engine(model)
        except Exception as error:  # onnxruntime's errors have no narrower class in common.
            refused = {"version": model.version, "error": str(error)}
            logging.error("Version %s is broken, so it is not served. Roll it back. %s", model.version, error)


def load_next(engines: Iterator[Engine]) -> bool:
    """Waits for a version that works, and serves it. Until then, the version before it goes on answering."""
    global engine, refused
    if (loaded := next(engines, None)) is None:
        return False
    engine, refused = loaded, None
    logging.info("Version %s is served.", engine.model.version)
    return True


def keep_loading(engines: Iterator[Engine]) -> None:
    while load_next(engines):
        pass


def read_texts() -> list[str]:
    """The texts of the request. Raises `ValueError` if the request is malformed."""
    try:
        body = json.loads(flask.request.get_data())
    except RequestEntityTooLarge:
        raise ValueError(f"The body has more than {BODY_BYTES_MAX} bytes.") from None
    except (ValueError, RecursionError):
        raise ValueError("The body is not JSON, or is nested too deeply.") from None
    texts = body.get("texts") if isinstance(body, dict) else None
    if not isinstance(texts, list) or not 1 <= len(texts) <= TEXTS_MAX:
        raise ValueError(f'The body must be {{"texts": ["a text", ...]}}, with 1 to {TEXTS_MAX} texts.')
    for text in texts:
        if not isinstance(text, str) or not 1 <= len(text) <= CHARACTERS_MAX:
            raise ValueError(f"Each text must be a string of 1 to {CHARACTERS_MAX} characters.")
        if any("\ud800" <= character <= "\udfff" for character in text):
            raise ValueError("A text has half of a surrogate pair, so it is not Unicode.")
    return texts


@app.post("/predict")
def predict() -> tuple[dict[str, object], int]:
    try:
        texts = read_texts()
    except ValueError as error:
        return {"error": str(error)}, 400
    used = engine  # A switch during this request does not affect it.
    return {"model": used.model.name, "version": used.model.version, "embeddings": list(map(used.embed, texts))}, 200


@app.get("/health")
def health() -> dict[str, object]:
    return {"version": engine.model.version, "refused": refused}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("reference", metavar="NAME@ALIAS", help="the model to serve")
    parser.add_argument("directory", help="where this machine keeps the model")
    parser.add_argument("--listen", metavar="HOST:PORT", default="127.0.0.1:8000", help="default: %(default)s")
    parser.add_argument("--check", action="store_true", help="refuse a version that answers nonsense")
    options = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    try:
        store, place = holdfast.connect(), (options.reference, options.directory)
        engines = store.follow(*place, load=Engine, check=check) if options.check else working(store.follow(*place))
        load_next(engines)  # The port opens only when there is a model.
    except holdfast.Error as error:
        sys.exit(str(error))
    threading.Thread(target=keep_loading, args=[engines], daemon=True).start()
    waitress.serve(app, listen=options.listen)


if __name__ == "__main__":
    main()
