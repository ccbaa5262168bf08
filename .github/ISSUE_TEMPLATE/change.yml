name: Feature request
description: A command, an option, a guarantee or a page that is missing
labels: [enhancement]
body:
  - type: textarea
    id: need
    attributes:
      label: Who needs it, and what for
    validations:
      required: true
  - type: textarea
    id: example
    attributes:
      label: A script, with the output that you want
      description: This becomes the feature's transcript test (see CONTRIBUTING.md).
      render: text
