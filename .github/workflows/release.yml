name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  # The system suite also fails unless the Nix code has been evaluated with a whole nixpkgs.
  system:
    strategy:
      fail-fast: false
      matrix:
        suite: [system, acceptance]
        shard: [1, 2, 3]
    uses: ./.github/workflows/system.yml
    with:
      suite: ${{ matrix.suite }}
      arguments: --shard ${{ matrix.shard }}/3

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Compare the tag with the version, and take its part of the changelog
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but package.json has the version $version."
            exit 1
          fi
          # Without that section, the gate requires the fixtures of this build's command format.
          if grep -q '^## Unreleased' CHANGELOG.md; then
            echo "::error::CHANGELOG.md still has the section 'Unreleased'. Freeze the format as CONTRIBUTING.md describes."
            exit 1
          fi
          mkdir "$RUNNER_TEMP/release"
          awk -v version="$version" '/^## / { inside = ($2 == version); next } inside' CHANGELOG.md >"$RUNNER_TEMP/release/notes.md"
          if [ ! -s "$RUNNER_TEMP/release/notes.md" ]; then
            echo "::error::CHANGELOG.md has no section '## $version'."
            exit 1
          fi
      - name: Pack, and try the tarball
        run: |
          npm pack --pack-destination "$RUNNER_TEMP/release"
          cd "$RUNNER_TEMP/release"
          npm install --global --prefix "$RUNNER_TEMP/trial" ./n3x-*.tgz
          "$RUNNER_TEMP/trial/bin/n3xd" --version
          "$RUNNER_TEMP/trial/bin/n3xctl" manual status --quiet
          sha256sum n3x-*.tgz >SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: ${{ runner.temp }}/release

  # The only job that may write. It runs no code of the repository or its dependencies.
  publish:
    needs: [checks, system, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "n3x $GITHUB_REF_NAME" --notes-file notes.md n3x-*.tgz SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
