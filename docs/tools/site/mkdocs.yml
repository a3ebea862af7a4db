# The settings of `make site`. hooks.py supplies the pages and the navigation.
site_name: Assent
site_description: The manual of Assent, a two-phase-commit coordinator
docs_dir: static
site_dir: ../../../build/site
strict: true
use_directory_urls: false
hooks: [hooks.py]

theme:
  name: material
  custom_dir: theme
  font: false # would be loaded from Google
  favicon: icon.svg
  logo: icon.svg
  features: [navigation.tabs, toc.integrate]
extra:
  generator: false
extra_css: [manual.css]
extra_javascript: [tabs.js]

plugins:
  - search:
      # Finds a name inside code, such as `enlist` in t.enlist(conn).
      separator: '[^A-Za-z0-9_]+'
