# Publishes a tag such as v1.2.3 as a GitHub release, if the tests and the vulnerability scan pass.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yml

  nightly:
    uses: ./.github/workflows/nightly.yml

  vulnerabilities:
    uses: ./.github/workflows/vulncheck.yml

  release:
    needs: [tests, nightly, vulnerabilities]
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false

      - name: Compare the tag with dist/VERSION
        run: |
          version=$(cat dist/VERSION)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but dist/VERSION has $version. Change the file, then tag that commit."
            exit 1
          fi

      # The newest patch has the standard library's security fixes. go.mod names only the oldest that works.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27.x"
          check-latest: true
          cache: false

      - uses: actions/setup-node@v4
        with:
          node-version: 26

      - name: Build
        run: make release VERSION="${GITHUB_REF_NAME#v}"

      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          flags=(--verify-tag --generate-notes --title "Drover ${GITHUB_REF_NAME#v}")
          if [[ $GITHUB_REF_NAME = *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" bin/release/*
