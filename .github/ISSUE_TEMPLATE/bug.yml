name: Bug report
description: Daadkvs contradicts docs/semantics.md, or shows a traceback
labels: [bug]
body:
  - type: textarea
    id: script
    attributes:
      label: Script
      description: The shortest script that reproduces it, and the command-line options.
      placeholder: |
        ./master --gossip-interval 0 < script
        joinServer 0
        joinClient 5 0
      render: text
    validations:
      required: true
  - type: textarea
    id: seen
    attributes:
      label: What happens, and what should happen
      description: Standard output, standard error, and the exit status. Which section of docs/semantics.md does it contradict?
    validations:
      required: true
  - type: dropdown
    id: often
    attributes:
      label: How often
      options: [always, sometimes, once]
    validations:
      required: true
  - type: textarea
    id: history
    attributes:
      label: History or trace
      description: If it is intermittent, run with `--history FILE` and `--trace DIR` and attach what they wrote.
  - type: input
    id: version
    attributes:
      label: Versions
      description: The output of `./master --version`, `python3 --version` and `uname -r`.
    validations:
      required: true
