# `python -m docgen.site` appends the redirects to the plugins, which must come last, and adds the navigation.
site_name: osprotocol
site_description: Durable, controllable workflow runs for Python
docs_dir: source
site_dir: html
use_directory_urls: false
extra_css: [site.css]
theme:
  font: false
  features: [content.code.copy, navigation.footer, navigation.tabs, navigation.top]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, toggle: {icon: lucide/sun, name: Switch to dark mode}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, toggle: {icon: lucide/moon, name: Switch to light mode}}
markdown_extensions:
  - tables
  - attr_list
  - admonition
  - pymdownx.details
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The anchors that GitHub makes, which the documents link to.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
plugins:
  - search: {enabled: false} # search.py adds another
  - mkdocstrings:
      handlers:
        python:
          paths: [../src]
          options:
            annotations_path: source
            docstring_section_style: list
            docstring_options: {warnings: false, returns_multiple_items: false}
            filters: ["!^_", "!^model_"]
            heading_level: 2
            inherited_members: true # only those that an entry lists in `members`
            line_length: 90
            members_order: source
            merge_init_into_class: true
            overloads_only: true
            separate_signature: true
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
            show_symbol_type_heading: true
            signature_crossrefs: true
