# What n3x must know of a guest. `npm run generate` writes this file.
config:
let
  inherit (config) microvm;
  interfaces = microvm.interfaces or [ ];
  mountPointOf = one: let tried = builtins.tryEval (one.mountPoint or null); in if tried.success then tried.value else null;
  countDisks = microvm:
    builtins.length (builtins.filter (one: builtins.match "n3x-secrets|.*-n3x-settings" (one.image or "") == null) microvm.volumes)
    + builtins.length (builtins.filter (share: share.source != "/nix/store") microvm.shares);
  listPlaces = microvm:
    let
      tried = value: let result = builtins.tryEval value; in if result.success then result.value else null;
      text = value: if value == null then null else builtins.unsafeDiscardStringContext (toString value);
      isStored = path: builtins.substring 0 11 (toString path) == "/nix/store/";
      matches = pattern: word: builtins.match pattern (text word) != null;
      hypervisor = microvm.hypervisor or "qemu";
      hasDisk = word: matches "--?(drive|blockdev|hd[a-d]|virtfs|fsdev|pflash|tpmdev|disk|rwdisk|block|b|pmem|(rw-)?pmem-device|fs|shared-dir|tpm|vfio)([= ].*)?" word || matches ".*(nvdimm|virtio-pmem|vfio-|usb-host|vhost-user-(blk|scsi)|vhost-scsi).*" word
        || (hypervisor == "cloud-hypervisor" && matches "--(user-)?device([= ].*)?" word);
      isListed = drive: let path = drive.path_on_host or ""; in isStored path || builtins.any (one: one.image == path) microvm.volumes;
      unlisted = {
        "${hypervisor}.extraArgs" = builtins.any hasDisk (microvm.${hypervisor}.extraArgs or [ ]);
        "firecracker.extraConfig" = hypervisor == "firecracker" && !builtins.all isListed (microvm.firecracker.extraConfig.drives or [ ]);
        extraArgsScript = microvm.extraArgsScript or null != null && text microvm.extraArgsScript != "if [ -e n3x.args ]; then read -r words <n3x.args; echo \$words; fi";
      };
      script = builtins.filter builtins.isString (builtins.split "\n" (text (microvm.preStart or "")));
    in
    {
      images = map (one: {
        path = text one.image;
        mountPoint = text (tried (one.mountPoint or null));
        readOnly = one.readOnly or false;
        size = if one.autoCreate or true && one.mkfsExtraArgs or [ ] == [ ] then tried (one.size or null) else null;
        fsType = one.fsType or "ext4";
        label = one.label or null;
        format = one.imageType or "raw";
      } // (if one.autoCreate or true && one.mkfsExtraArgs or [ ] != [ ] then { customSize = tried (one.size or null); } else { })
      ) (builtins.filter (one: !isStored one.image) microvm.volumes);
      shares = map (one: {
        path = if isStored one.source then "/nix/store" else text one.source;
        mountPoint = text (tried (one.mountPoint or null));
        readOnly = one.readOnly or false;
      }) microvm.shares;
      others = map (one: "${one.bus}:${one.path}") (microvm.devices or [ ])
        ++ map (name: "microvm.${name}") (builtins.filter (name: unlisted.${name}) (builtins.attrNames unlisted));
      overlay = text (microvm.writableStoreOverlay or null);
      script = builtins.filter (line: builtins.match "[[:space:]]*(#.*)?" line == null) script;
    };
  staticAddresses = config:
    let
      inherit (builtins) any attrValues concatMap elem filter;
      toList = value: if builtins.isList value then value else [ value ];
      devices = map (one: one.netdevConfig) (attrValues (config.systemd.network.netdevs or { }));
      inner = [ "lo" ] ++ map (one: one.Name) (filter (one: !(elem one.Kind [ "bond" "bridge" "vlan" ])) devices);
      isOuter = network: network.enable or true && !(any (name: elem name inner) (toList (network.matchConfig.Name or [ ])));
      ofNetwork = network:
        network.address or [ ]
        ++ toList (network.networkConfig.Address or [ ])
        ++ concatMap (one: toList (one.Address or one.addressConfig.Address or [ ])) (network.addresses or [ ]);
      ofInterface = one: map (entry: entry.address) (one.ipv4.addresses or [ ] ++ one.ipv6.addresses or [ ]);
    in
    concatMap ofNetwork (filter isOuter (attrValues (config.systemd.network.networks or { })))
    ++ concatMap ofInterface (attrValues (removeAttrs (config.networking.interfaces or { }) inner));
in
{
  inherit (microvm) vcpu mem;
  disks = countDisks microvm;
  places = listPlaces microvm;
  resized = builtins.filter (path: path != null && config.fileSystems.${path}.autoResize or false) (map mountPointOf microvm.volumes);
  taps = map (one: { name = one.id; mac = one.mac; }) (builtins.filter (one: one.type == "tap") interfaces);
  links = map (one: { inherit (one) type mac; link = if one.type == "bridge" then one.bridge else one.macvtap.link; })
    (builtins.filter (one: one.type == "bridge" || one.type == "macvtap") interfaces);
  credentials = builtins.mapAttrs (_: file: builtins.unsafeDiscardStringContext (toString file)) (microvm.credentialFiles or { });
  vsockCid = microvm.vsock.cid or null;
  addresses = if builtins.any (one: one.type != "user") interfaces then staticAddresses config else [ ];
}
