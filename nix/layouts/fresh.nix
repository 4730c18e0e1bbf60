# Makes disko format a new partition even if an old file system happens to begin at the same place.
content:
content
// {
  # Only the script that wipes gets this argument. disko's other modes must keep the data.
  preCreateHook = ''[ "''${1:-}" != --yes-wipe-all-disks ] || wipefs --all "$device"'';
}
