site_name: fleetrecover
site_description: Restore an etcd cluster after permanent quorum loss, and report which writes may have been lost
hooks: [scripts/site_hooks.py]
docs_dir: out/pages
site_dir: site
use_directory_urls: false  # so that the pages can be opened from disk
theme:
  name: material
  font: false  # load no fonts from the network
  features: [navigation.top, search.highlight, content.code.copy, toc.follow]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: blue grey
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey
extra:
  polyfills: [assets/iframe-worker.js]  # the offline plugin would load it from the network
plugins:
  - search
  - i18n:
      docs_structure: suffix
      fallback_to_default: true
      reconfigure_search: true
      languages:
        - {locale: en, name: English, default: true, build: true}
        - locale: zh
          name: 中文
          build: true
          site_description: 恢复永久失去多数派的 etcd 集群，并报告哪些写入可能已经丢失
          nav_translations:
            Home: 首页
            Outage: 处理故障
            Setup: 安装配置
            Preparation: 日常准备
            Platforms and versions: 平台与版本
            Background: 原理
            Reference: 参考
            Overview: 概览
            Commands: 命令
            Exit codes and errors: 退出码与错误信息
            Findings: 诊断项
  - offline  # search works from disk; after i18n, so that it gets the index of both languages
markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc:
      permalink: true
      slugify: !!python/name:markdown.extensions.toc.slugify_unicode  # so that a link can name a Chinese heading
  - pymdownx.highlight
  - pymdownx.superfences
validation: {links: {anchors: warn, absolute_links: warn, unrecognized_links: warn}, nav: {omitted_files: info}}
not_in_nav: |
  /reference/
  *.zh.md
nav:
  - Home: index.md
  - Outage: [recover.md, options.md, troubleshooting.md, clients.md, runbook.md, snapshots.md, history.md]
  - Setup: [install.md, inventory.md, ssh.md, automation.md]
  - Preparation: [check.md, lab.md]
  - Platforms and versions: [rke.md, kubeadm.md, runtimes.md, versions.md]
  - Background: [data-loss.md, how-it-works.md, testing.md]
  - Reference:
      - Overview: reference.md
      - Commands: reference/commands/index.md
      - Exit codes and errors: reference/exit-codes/index.md
      - Findings: reference/findings/index.md
      - schema/README.md
