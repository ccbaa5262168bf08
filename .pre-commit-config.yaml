# Runs `make check` with the versions pinned in requirements-dev.txt.
# Set it up with `pipx run pre-commit install`, or `uvx pre-commit install`.
repos:
  - repo: local
    hooks:
      - id: check
        name: make check
        entry: make check
        language: system
        types_or: [python, pyi, toml, javascript, css, json]
        pass_filenames: false
