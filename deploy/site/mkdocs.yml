# The manual as a static site: make site. Paths are relative to this file.
site_name: kvd manual
docs_dir: ../../docs
use_directory_urls: false # so that links work without a web server
hooks: [pages.py, search_index.py]
theme:
  name: material
  # Fonts and repo_url would make the pages contact other hosts.
  font: false
  features: [navigation.tabs, navigation.sections, navigation.footer]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The anchors that GitHub generates.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
