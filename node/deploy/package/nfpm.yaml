# The .deb and the .rpm. node/deploy/packages sets the variables.
name: concordat
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
maintainer: The Concordat authors <authors@concordat.invalid>
description: |
  Confidential consortium ledger
  Organisations that do not trust each other share one service, and need not
  trust the operators of its machines. This package has the node, and the
  tools of members, auditors and operators.
license: Apache-2.0
depends: [ca-certificates]
contents:
  - {src: "${ROOT}/usr", dst: /usr, type: tree, expand: true}
  # where Debian's zsh looks
  - {src: "${ROOT}/usr/share/zsh/site-functions/_concordat", dst: /usr/share/zsh/vendor-completions/_concordat, packager: deb, expand: true}
  - {dst: /etc/concordat, type: dir}
# else the name of the machine that built it
rpm: {buildhost: localhost}
scripts:
  postinstall: node/deploy/package/installed
  preremove: node/deploy/package/removing
  postremove: node/deploy/package/removed
