# `make docs` builds docs/ as a site in build/site. The site loads nothing from other hosts.
site_name: VelocityDB
site_description: An embeddable document database for Python with a core in C
site_dir: build/site
use_directory_urls: false  # so that it can be read without a web server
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
            allow_inspection: false  # the core is documented by its .pyi stubs
            extensions: [dataclasses, tools/site/docstrings.py]
            docstring_style: google
            docstring_section_style: list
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
  - Getting started:
      - index.md
      - getting-started/when-to-use.md
      - getting-started/installation.md
      - getting-started/tutorial.md
      - getting-started/storage-modes.md
      - getting-started/pitfalls.md
      - Migration:
          - getting-started/from-sqlite3.md
          - getting-started/from-diskcache.md
          - getting-started/from-tinydb.md
          - getting-started/from-redis.md
          - getting-started/from-mongodb.md
          - getting-started/from-pymongo.md
  - Guides:
      - guides/index.md
      - Data and queries:
          - guides/documents.md
          - guides/queries.md
          - guides/cursors.md
          - guides/aggregation.md
          - guides/indexes.md
          - guides/schemas.md
          - guides/typed-collections.md
          - guides/changing-models.md
          - guides/money-and-dates.md
          - guides/full-text-search.md
          - guides/dataframes.md
          - guides/import.md
          - guides/csv.md
          - guides/export.md
      - Concurrent access:
          - guides/transactions.md
          - guides/snapshots.md
          - guides/concurrency.md
          - guides/asyncio.md
          - guides/multiple-processes.md
          - guides/change-streams.md
          - guides/consistency.md
      - Applications:
          - guides/job-queue.md
          - guides/workers.md
          - guides/queue-control.md
          - guides/recurring-jobs.md
          - guides/locks.md
          - guides/caching.md
          - guides/testing.md
          - guides/storage-backends.md
  - Integrations:
      - integrations/fastapi.md
      - integrations/celery.md
      - integrations/django.md
      - integrations/apscheduler.md
      - integrations/huey.md
      - integrations/workers.md
  - Operations:
      - operations/durability.md
      - operations/backup.md
      - operations/copying.md
      - operations/monitoring.md
      - operations/troubleshooting.md
      - operations/web-console.md
      - operations/server.md
      - operations/systemd.md
      - operations/reverse-proxy.md
      - Clusters:
          - operations/clustering.md
          - operations/cluster-deployment.md
          - operations/kubernetes.md
          - operations/cluster-maintenance.md
          - operations/cluster-recovery.md
      - MongoDB:
          - operations/sharding.md
          - operations/mongodb.md
      - operations/security.md
      - operations/upgrading.md
      - operations/performance.md
      - operations/benchmarks.md
  - ColonyOS:
      - colonyos/index.md
      - colonyos/configuration.md
      - colonyos/moving.md
      - colonyos/processes.md
      - colonyos/security.md
      - colonyos/monitoring.md
      - colonyos/high-availability.md
      - colonyos/differences.md
      - colonyos/limits.md
      - colonyos/embedding.md
      - colonyos/adapter.md
      - colonyos/api.md
  - Reference:
      - reference/configuration.md
      - reference/documents.md
      - reference/queries.md
      - reference/indexes.md
      - reference/query-operators.md
      - reference/aggregation-operators.md
      - reference/typed-collections.md
      - reference/dataframes.md
      - reference/import.md
      - reference/csv.md
      - reference/export.md
      - reference/concurrency.md
      - reference/shared-directories.md
      - reference/change-streams.md
      - reference/queues.md
      - reference/caching.md
      - reference/server.md
      - reference/clustering.md
      - reference/mongodb.md
      - reference/storage-backends.md
      - reference/timeouts.md
      - reference/errors.md
      - reference/known-issues.md
      - reference/cli.md
      - reference/web-console.md
      - reference/shell.md
      - Python API:
          - reference/api/database.md
          - reference/api/collection.md
          - reference/api/documents.md
          - reference/api/schema.md
          - reference/api/typed-collections.md
          - reference/api/queues.md
          - reference/api/asyncio.md
          - reference/api/exceptions.md
          - reference/api/operations.md
          - reference/api/backend.md
      - reference/platforms.md
      - reference/glossary.md
      - changelog.md
  - Internals:
      - internals/architecture.md
      - internals/ownership.md
      - internals/replication.md
      - internals/mongodb.md
      - internals/queue.md
      - internals/design-decisions.md
      - internals/formats.md
      - internals/wire-protocol.md
      - internals/building.md
      - internals/testing.md
      - contributing.md
