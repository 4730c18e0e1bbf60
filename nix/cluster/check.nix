# The check of a flake's collections for one system. `nix flake check` does not look into an output that it does not know.
{
  system,
  # What n3xctl gets when it evaluates the flake.
  content,
  # The package of n3x. With null, only the types of the options are checked.
  package,
}:
derivation {
  inherit system;
  name = "n3x-collections";
  # n3xctl opens no file that an option names, so nothing must be built for it.
  content = builtins.unsafeDiscardStringContext (builtins.toJSON content);
  passAsFile = [ "content" ];
  preferLocalBuild = true;
  allowSubstitutes = false;
  builder = "/bin/sh";
  args = [
    "-ec"
    ''
      ${if package == null then ":" else "${package}/bin/n3xctl"} __check-flake <"$contentPath"
      : >"$out"
    ''
  ];
}
