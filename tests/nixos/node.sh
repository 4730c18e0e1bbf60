#!/bin/sh
# Runs a program of this folder on a host. Stripping its types takes longer than its work, so Node keeps the result.
export NODE_COMPILE_CACHE=/var/cache/nixos-double
exec "${NODE:-/opt/n3x/lib/node}" --no-warnings "$@"
