packages:
  - packages/*
# npm does not know `workspace:`, and has to install this repository too.
linkWorkspacePackages: true
# Install scripts run only for the native LevelDB binding.
allowBuilds:
  classic-level: true
  esbuild: false
  msgpackr-extract: false
  protobufjs: false
# dependency-cruiser reads TypeScript through the compiler's API, which TypeScript 7 does not offer.
packageExtensions:
  dependency-cruiser:
    dependencies:
      typescript: ^6
# Native code that tar-stream needs only in the runtime Bare.
overrides:
  tar-stream>bare-fs: '-'
