"""Generate lessons with the slips that people make."""

import random

COMMANDS = ["put 5 k {}", "get 5 {}", "stabilize", "joinServer 0"]
TEXTS = ["# {}", "# {}?", "#{}", "## `{}` and `", "  # {} \t"]
ANSWERS = ["# Answer: {}", "#Answer:{}", "# answer: {}"]
OTHERS = ["", "", "", " \t", "#", "# ", "#> {}", "# Play: show clocks", "# Play: {}", "#play: show key {}"]


def generated_lesson(seed: int, length: int = 25) -> list[str]:
    """Return random lines, of which one is an answer. The line at index 7 has the word w7, if it has any text."""
    rng = random.Random(seed)
    forms = [rng.choice(rng.choice([COMMANDS, COMMANDS, TEXTS, TEXTS, ANSWERS, OTHERS, OTHERS])) for _ in range(length)]
    del forms[rng.randrange(length) :]
    forms.insert(rng.randint(0, len(forms)), ANSWERS[0])
    return [form.format(f"w{index}") for index, form in enumerate(forms)]
