name: Checks

on:
  push:
    branches: [main]
  pull_request:
  # The stable release of NixOS changes without a commit here.
  schedule:
    - cron: '17 3 * * 1'
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    name: Gate with KVM
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The setup needs root on Debian. The tests start containers with systemd, and guests with the runner's /dev/kvm.
    container:
      image: node:26-bookworm
      options: --privileged --init
    env:
      N3X_KVM: 'yes'
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Without KVM the guests would be emulated, and the job would still pass.
      - name: Require KVM
        run: test -c /dev/kvm && chmod 666 /dev/kvm
      - run: .ci/run
      # Too slow for the gate where guests are emulated.
      - run: npm test -- tests/e2e/microvm.test.ts

  drivers:
    name: Short tests of the drivers
    uses: ./.github/workflows/system.yml
    with:
      arguments: --short packages tests/compliance

  list:
    name: List the checks of the flake
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: cachix/install-nix-action@v31
      - id: list
        run: |
          checks=$(nix eval --json .#checks.x86_64-linux --apply builtins.attrNames)
          echo "checks=$checks" >>"$GITHUB_OUTPUT"

  # One job for each NixOS test, because one process of Nix that evaluates them all may run out of memory.
  nixos:
    name: ${{ matrix.check }} on ${{ matrix.nixpkgs }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list.outputs.checks) }}
        nixpkgs: [flake.lock, nixos-26.11]
    env:
      CHECK: ${{ matrix.check }}
      NIXPKGS: ${{ matrix.nixpkgs }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: cachix/install-nix-action@v31
      - name: Take the stable release
        if: matrix.nixpkgs != 'flake.lock'
        run: nix flake lock --override-input nixpkgs "github:NixOS/nixpkgs/$NIXPKGS"
      - run: nix build --print-build-logs ".#checks.x86_64-linux.$CHECK"

  flake:
    name: nix flake check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: cachix/install-nix-action@v31
      # It evaluates all NixOS tests in one process.
      - name: Add swap
        run: sudo sh -ec 'fallocate -l 16G /mnt/n3x-swap; chmod 600 /mnt/n3x-swap; mkswap /mnt/n3x-swap; swapon /mnt/n3x-swap'
      - run: nix flake check --no-build
