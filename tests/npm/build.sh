#!/usr/bin/env bash
# Builds every application here with pinned public packages, in .cache/npm, and
# prints the folders: each has app.json and src/, as `concordat app proposal` wants.
# The first is the largest, of more than 200 modules and 1.6 MB.
# The packages are not installed beside the sources, where Go's tools would look
# into them.
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
work=$root/.cache/npm
mkdir -p "$work"
rm -rf "$work"/{apps,tools,harness,js,dist}
cp -R apps tools harness package.json package-lock.json tsconfig.json "$work"
cd "$work"
if ! cmp -s package-lock.json node_modules/.installed-lock.json; then
  npm ci --no-audit --no-fund --ignore-scripts --loglevel=error >&2
  cp package-lock.json node_modules/.installed-lock.json
fi
node tools/build.mjs >&2
echo "$work/dist/kitchen"
for app in dist/*; do [ "$app" = dist/kitchen ] || echo "$work/$app"; done
