name: System tests

on:
  workflow_call:
    inputs:
      suite:
        description: system or acceptance
        type: string
        default: system
      arguments:
        description: The part of the suite, as arguments of its npm script
        type: string
        required: true

permissions:
  contents: read

jobs:
  system:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The setup needs root on Debian. The tests mount file systems, and start containers with systemd.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /dev:/dev
    env:
      SUITE: ${{ inputs.suite }}
      ARGUMENTS: ${{ inputs.arguments }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Without it, the tests of k3s and OpenTofu would be left out, which fails the job.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Get the module system of nixpkgs
        run: |
          git clone --quiet --depth 1 https://github.com/nix-community/nixpkgs.lib "$RUNNER_TEMP/nixpkgs"
          echo "NIXPKGS_LIB=$RUNNER_TEMP/nixpkgs/lib" >>"$GITHUB_ENV"
      - run: echo "$ARGUMENTS" | xargs npm run "test:$SUITE" --
