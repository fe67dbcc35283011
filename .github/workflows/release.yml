# Checked with actionlint, but not yet run on GitHub. It publishes nothing.
name: Release

on: workflow_dispatch

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  release:
    needs: full
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm run release
      - run: git add --all && git diff --cached --binary >fixtures.patch
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            quorate-*.tgz
            fixtures.patch
