# The types that options.nix names. They find typing errors early. Only n3xctl reads what a value means.
lib:
let
  inherit (lib) types;

  described = description: type: type // { inherit description; };
  matching = pattern: description: described description (types.strMatching pattern);
  orNumber = pattern: description: described description (types.either types.ints.unsigned (types.strMatching pattern));
  # A single value is a list of one, so it merges with the lists of other modules.
  listOrOne = one: item: described "list of ${item.description}" (types.coercedTo one lib.singleton (types.listOf item));
  size = "[0-9]+(\\.[0-9]+)? *([MGTmgt][Ii]?[Bb]?)?";
  # The module system would print a whole input in its error, which does not end for nixpkgs.
  string = lib.mkOptionType {
    inherit (types.str) name description descriptionClass;
    check = value: lib.isString value || value ? outPath;
    merge =
      path: definitions:
      if lib.all ({ value, ... }: lib.isString value) definitions then
        types.str.merge path definitions
      else
        throw "The option `${lib.showOption path}' takes a text, and no input or package: for the flake's own input of that name, leave it out";
  };
  word = types.either types.str types.ints.unsigned;
  content = described "text, or a path to read it from" (types.coercedTo types.path builtins.readFile types.str);

  plain = {
    inherit (types) bool int;
    inherit string;
    strings = listOrOne types.str types.str;
    words = types.either word (types.listOf word);
    size = orNumber size "size, such as 512, \"512M\" or \"4G\"";
    duration = orNumber "[0-9].*" "duration, such as 90, \"90s\" or \"5min\"";
    quota = orNumber "${size}|${size}\\.\\.|(${size})?\\.\\.${size}" "quota, such as \"16G\", \"4..\" or \"4..8\"";
    retention = described "retention, such as { daily = 7; weekly = 4; }" (
      types.either word (types.attrsOf types.ints.unsigned)
    );
    autoOrInt = types.either (types.enum [ "auto" ]) types.ints.positive;
    # A path of Nix would copy the file into the store, where everybody can read it.
    hostFile = matching "/.*" "absolute path on the hosts, in quotes";
    pairs = types.attrsOf types.str;
    inherit content;
    contents = listOrOne (types.either types.path types.str) content;
    modules = types.listOf (types.either (matching ".+#.+" "\"FLAKE#ATTRIBUTE\"") types.deferredModule);
    fields = types.attrsOf types.anything;
  };

  # A set of entries by their names, or a list of entries and of the flag's texts.
  entriesOf =
    {
      entries,
      short ? null,
    }:
    let
      entry = objectOf entries;
      set = types.attrsOf (if short == null then entry else types.coercedTo types.str (one: { ${short} = one; }) entry);
      list = listOrOne word (types.either word entry);
    in
    lib.mkOptionType {
      name = "entries";
      description = "attribute set of entries, or list";
      check = value: set.check value || list.check value;
      inherit (set) getSubOptions;
      merge =
        path: all:
        let
          filled = lib.filter ({ value, ... }: value != [ ] && value != { }) all;
          forms = lib.partition ({ value, ... }: lib.isAttrs value) filled;
          files = definitions: lib.showFiles (lib.unique (lib.getFiles definitions));
        in
        if filled == [ ] then
          [ ]
        else if forms.right == [ ] || forms.wrong == [ ] then
          (lib.mergeDefinitions path (if forms.wrong == [ ] then set else list) filled).mergedValue
        else
          throw "The option `${lib.showOption path}' is a set in ${files forms.right} and a list in ${files forms.wrong}: write both as sets";
    };

  typeOf =
    type:
    if type ? choices then
      types.enum type.choices
    else if type ? range then
      types.ints.between (lib.head type.range) (lib.last type.range)
    else if type ? each then
      eachOf type.each
    else if type ? entries then
      entriesOf type
    else
      plain.${type};

  # Null is a flag that is not given.
  optionOf =
    {
      type,
      description,
      required ? false,
    }:
    lib.mkOption (
      {
        inherit description;
        type = if required then typeOf type else types.nullOr (typeOf type);
      }
      // lib.optionalAttrs (!required) { default = null; }
    );

  # An option that only says what to write in its place.
  signpost =
    advice:
    lib.mkOption {
      visible = false;
      default = null;
      type = types.nullOr (
        lib.mkOptionType {
          name = "signpost";
          merge =
            path: definitions:
            throw "The option `${lib.showOption path}' in ${lib.showFiles (lib.getFiles definitions)} does not exist: ${advice}";
        }
      );
    };

  objectOf =
    table:
    types.submodule {
      options = lib.mapAttrs (_: signpost) (import ./other-names.nix lib table) // lib.mapAttrs (_: optionOf) table;
    };

  # Objects by name, which have the options of a table.
  eachOf = table: types.attrsOf (objectOf table);
in
{
  inherit eachOf;
}
