# `make docs` builds the pages of docs/ as a site, in build/site. Nothing in it comes from elsewhere.
site_name: VelocityDB
site_description: An embeddable document database for Python with a core in C
site_dir: build/site
use_directory_urls: false  # so that it can be read from a directory, too
hooks: [tools/site/pages.py]
watch: [velocity, README.md, CHANGELOG.md, CONTRIBUTING.md]

theme:
  name: material
  font: false
  logo: site/logo.svg
  favicon: site/logo.svg
  features:
    - navigation.tabs
    - navigation.top
    - navigation.footer
    - navigation.indexes
    - content.code.copy
    - search.highlight
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      accent: custom
      toggle: { icon: material/weather-night, name: Dark }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      accent: custom
      toggle: { icon: material/weather-sunny, name: Light }
extra_css: [site/site.css]
extra: { generator: false }

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            extensions: [tools/site/docstrings.py]
            docstring_style: google
            filters: ["!^_"]
            group_by_category: false
            show_labels: false
            show_overloads: false
            heading_level: 2
            inherited_members: true
            line_length: 88
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_bases: false
            show_root_heading: true
            show_root_full_path: false
            show_source: false
            show_signature_annotations: true

markdown_extensions:
  - attr_list
  - md_in_html
  - toc: { permalink: true }
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.inlinehilite

validation:
  links: { anchors: warn, unrecognized_links: warn, absolute_links: warn }
  nav: { omitted_files: warn }

nav:
  - Start:
      - index.md
      - tutorial.md
      - modes.md
      - glossary.md
  - Guides:
      - Store and ask:
          - documents.md
          - queries.md
          - indexes.md
          - schemas.md
          - search.md
          - columns.md
      - Write together:
          - transactions.md
          - concurrency.md
          - processes.md
          - watch.md
      - Build on it:
          - queue.md
          - embedding.md
          - colonyos.md
          - cache.md
          - backends.md
      - Come from elsewhere:
          - from-sqlite3.md
          - from-diskcache.md
          - from-tinydb.md
          - from-redis.md
          - from-pymongo.md
  - Reference:
      - settings.md
      - errors.md
      - aggregation.md
      - cli.md
      - Python:
          - reference/database.md
          - reference/collection.md
          - reference/documents.md
          - reference/schema.md
          - reference/operations.md
          - reference/backend.md
      - changelog.md
  - Operate:
      - backup.md
      - upgrade.md
      - monitoring.md
      - serving.md
      - cluster.md
      - durability.md
      - security.md
      - performance.md
      - benchmarks.md
  - Inside:
      - architecture.md
      - formats.md
      - wire.md
      - testing.md
      - contributing.md
