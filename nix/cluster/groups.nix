# The options of one collection, in a flake or in a host's configuration. A group has the objects of one kind.
lib:
let
  groups = import ./options.nix;
  inherit (import ./types.nix lib) eachOf;

  isReference = module: lib.isString module && lib.hasInfix "#" module;

  mapValues = change: lib.mapAttrs (_: change);

  plain =
    table: values:
    lib.mapAttrs (
      name: value:
      let
        inherit (table.${name}) type;
      in
      if type ? each then
        mapValues (plain type.each) value
      else if type ? entries then
        (if lib.isList value then map else mapValues) (one: if lib.isAttrs one then plain type.entries one else one) value
      else if type == "modules" then
        lib.filter isReference value
      else
        value
    ) (lib.filterAttrs (_: value: value != null) values);
in
{
  inherit isReference;

  groupOptions = lib.mapAttrs (
    group: table:
    lib.mkOption {
      type = eachOf table;
      default = { };
      description = "The ${group} of the collection, by name.";
    }
  ) groups;

  # The options of a collection that are set, as plain data.
  plainGroups = collection: lib.mapAttrs (group: table: mapValues (plain table) collection.${group}) groups;
}
