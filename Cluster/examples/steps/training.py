"""Trains SmolLM2-135M-Instruct for some steps. Nothing here knows Holdfast.

    python training.py FOLDER [STEPS]        saves the steps as FOLDER/0.safetensors, FOLDER/1.safetensors, …
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from pydoc_data.topics import topics

import safetensors.torch
import torch
import transformers

SOURCE = "HuggingFaceTB/SmolLM2-135M-Instruct"
LEARNING_RATE, TOKENS_PER_STEP = 3e-6, 256


def train(steps: int) -> Iterator[dict[str, torch.Tensor]]:
    """Gives the published weights, and then the weights after each step, in BF16. The text is Python's own help."""
    torch.manual_seed(0)
    transformers.logging.disable_progress_bar()
    model = transformers.AutoModelForCausalLM.from_pretrained(SOURCE, dtype=torch.float32)
    text = "\n".join(topics[name] for name in sorted(topics))
    tokens = torch.tensor(transformers.AutoTokenizer.from_pretrained(SOURCE).backend_tokenizer.encode(text).ids)
    batches = tokens[:len(tokens) // TOKENS_PER_STEP * TOKENS_PER_STEP].view(-1, 1, TOKENS_PER_STEP)

    def rounded() -> dict[str, torch.Tensor]:
        return {name: weights.detach().to(torch.bfloat16) for name, weights in model.named_parameters()}

    yield rounded()
    # In a run that is under way, the F32 weights lie anywhere within their BF16 rounding. The published ones lie
    # exactly in its middle, so the first steps would change almost no value, and look too cheap.
    for weights in model.parameters():
        bits = weights.detach().view(torch.int32)
        bits += torch.randint_like(bits, -0x7FFF, 0x8000) * (weights != 0)
    optimizer = torch.optim.Adam(model.parameters(), lr=LEARNING_RATE, fused=True)
    for step in range(steps):
        batch = batches[step % len(batches)]
        model(input_ids=batch, labels=batch, use_cache=False).loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        yield rounded()


def save(folder: Path, steps: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for step, weights in enumerate(train(steps)):
        safetensors.torch.save_file(weights, folder / "unfinished")
        (folder / "unfinished").replace(folder / f"{step}.safetensors")


if __name__ == "__main__":
    save(Path(sys.argv[1]), int(sys.argv[2]) if sys.argv[2:] else 20)
