# The settings of make site. hooks.py adds the pages and the navigation.
site_name: twgd
docs_dir: assets
site_dir: ../../bin/site
hooks: [hooks.py]
strict: true
validation:
  links: {absolute_links: warn, anchors: warn, unrecognized_links: warn}
  nav: {omitted_files: ignore}

theme:
  name: material
  font: false
  icon: {logo: material/table-arrow-left}
  features: [content.code.copy, navigation.indexes, navigation.prune, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
extra: {generator: false}
extra_css: [manual.css]

plugins:
  - offline
  - search:
      separator: '[\s\-,.:;!?=/()\[\]{}"`]+'

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences: {relaxed_headers: true}
  - toc: {permalink: true}
