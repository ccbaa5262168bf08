# MkDocs settings for the documentation site. scripts/book.py adds the pages and their order.
site_name: Daadkvs
site_description: An eventually consistent key-value store that you can take apart on one machine
use_directory_urls: false  # link to files, so that the site opens without a server
theme:
  name: material
  font: false  # use system fonts
  features: [navigation.indexes, navigation.sections, navigation.top, navigation.footer, search.highlight, search.suggest]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Light}
extra_css: [book.css]
plugins:
  - search
  - offline  # embed the search index, since local pages can't fetch it
markdown_extensions:
  - tables
  - sane_lists  # a list starts at its first number
  - md_in_html
  - admonition
  - pymdownx.superfences
  - pymdownx.highlight: {guess_lang: false}
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
