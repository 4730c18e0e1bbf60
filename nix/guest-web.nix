# Makes a guest a reverse proxy with certificates, by NixOS's nginx and security.acme. It imports no other file, so that
# `vm create --module` can take it.
{ config, lib, pkgs, ... }:
let
  inherit (lib) mkOption types;
  cfg = config.services.n3x.web;
  usesDns = cfg.dns != null;
  forDomains = prefix: make: lib.mapAttrs' (domain: to: lib.nameValuePair (prefix + domain) (make domain to)) cfg.domains;

  # nginx knows no search domains, so a name needs its dots.
  fullName = "[a-z0-9][a-z0-9-]*(\\.[a-z0-9][a-z0-9-]*)+";
  serverOf = to: if lib.isInt to then "127.0.0.1:${toString to}" else to;
  isName = to: builtins.match "[0-9.:]+" (serverOf to) == null;
  isTarget =
    to:
    let
      parts = builtins.match "${fullName}:([1-9][0-9]{0,4})" (serverOf to);
    in
    parts != null && lib.toInt (lib.last parts) <= 65535;

  # It has all that decides about a new order: the account, the certificates, and a hash of their names. NixOS gives
  # these files to the user acme at each boot, so its id may change.
  state = "/var/lib/acme";
  mounts = lib.sortOn (one: -lib.stringLength one.mountPoint) (lib.attrValues config.fileSystems);
  folder = path: lib.removeSuffix "/" path + "/";
  isWithin = outer: path: lib.hasPrefix (folder outer) (folder path);
  isOnVolume =
    among: path:
    let
      mount = lib.findFirst (one: isWithin one.mountPoint path) null among;
      others = lib.filter (one: one.mountPoint != mount.mountPoint) among;
    in
    if mount == null then
      false
    else if lib.elem "bind" mount.options then
      isOnVolume others (folder mount.device + lib.removePrefix (folder mount.mountPoint) (folder path))
    else
      builtins.match "ext[234]|xfs|btrfs" mount.fsType != null;

  demand = assertion: text: {
    inherit assertion;
    message = "services.n3x.web${text}";
  };
in
{
  options.services.n3x.web = {
    domains = mkOption {
      type = types.attrsOf (types.either types.int types.str);
      default = { };
      example = {
        "wiki.example.org" = 3000;
        "shop.example.org" = "shop.backend.n3x.internal:80";
      };
      description = "Where each domain leads: to a port of this guest, or to HOST:PORT. Each gets a certificate.";
    };
    dns = mkOption {
      type = types.nullOr (
        types.submodule {
          options.provider = mkOption {
            type = types.str;
            description = "The name of the DNS provider in lego.";
          };
          options.secret = mkOption {
            type = types.strMatching "[a-z0-9-]+" // {
              description = "name of an n3x secret, without its project";
            };
            description = "The secret of this VM that has the provider's variables, as lines of NAME=VALUE.";
          };
        }
      );
      default = null;
      description = "Proves the domains by DNS-01. Without it, the CA must reach port 80 for HTTP-01.";
    };
  };

  config = lib.mkIf (cfg.domains != { }) {
    assertions = [
      (demand (lib.all (isOnVolume mounts) ([ state ] ++ lib.filter (isWithin state) (lib.catAttrs "mountPoint" mounts)))
        ": ${state} is not on a volume with ext4, XFS or btrfs, so each start would order new certificates: give the VM the volume acme:64M:${state}, or add one to microvm.volumes in your flake"
      )
      (demand (usesDns -> config.systemd.services ? n3x-secrets)
        ".dns: the guest gets no secrets: add --secret ${cfg.dns.secret or ""}, and in your own flake import n3x.nixosModules.guest-secrets"
      )
      (demand (lib.any isName (lib.attrValues cfg.domains) -> config.services.nginx.resolver.addresses != [ ])
        ": nginx has no name server: set services.resolved.enable, or services.nginx.resolver.addresses"
      )
    ]
    ++ lib.concatLists (
      lib.mapAttrsToList (domain: to: [
        (demand (builtins.match fullName domain != null)
          ".domains: \"${domain}\" is no domain: write it like shop.example.org, in lower case and without a wildcard"
        )
        (demand (isTarget to)
          ".domains: ${domain} cannot lead to ${builtins.toJSON to}: write a port like 3000, or a full name like \"shop.backend.n3x.internal:80\""
        )
        (demand (to != 80 && to != 443)
          ".domains: ${domain} leads to port ${toString to}, which is the proxy itself: give the service another port"
        )
      ]) cfg.domains
    );

    networking.firewall.allowedTCPPorts = [
      80
      443
    ];

    services.nginx = {
      enable = true;
      # The guest's root may be in memory, and only the journal limits its size.
      commonHttpConfig = "access_log syslog:server=unix:/dev/log,nohostname;";
      # With its default, nginx does not start if a domain is long.
      serverNamesHashBucketSize = lib.mkDefault 512;
      resolver.addresses = lib.mkIf config.services.resolved.enable (lib.mkDefault [ "127.0.0.53" ]);
      # A member of a set runs on for 5 s after it has left the set's name.
      resolver.valid = lib.mkDefault "1s";
      upstreams = forDomains "n3x-" (
        domain: to: {
          servers.${serverOf to} = {
            # nginx then follows the name, and also starts while it does not exist.
            resolve = isName to;
            # n3x's probes decide which members get clients.
            max_fails = 0;
          };
          extraConfig = "zone n3x-${domain} 1m;";
        }
      );
      virtualHosts = forDomains "" (
        domain: _: {
          enableACME = true;
          acmeRoot = lib.mkIf usesDns null;
          forceSSL = lib.mkDefault true;
          locations."/" = {
            proxyPass = "http://n3x-${domain}";
            proxyWebsockets = lib.mkDefault true;
            recommendedProxySettings = lib.mkDefault true;
          };
          # A member on a dead host refuses nothing. After this time, nginx tries the next one.
          # A download by a slow client must not fill the root either.
          extraConfig = "proxy_connect_timeout 3s; proxy_max_temp_file_size 0;";
        }
      ) // {
        # Otherwise the first service would get the requests for all other names.
        "_" = {
          default = lib.mkDefault true;
          rejectSSL = lib.mkDefault true;
          locations."/".return = lib.mkDefault "404";
        };
      };
    };

    security.acme.certs = lib.mkIf usesDns (
      forDomains "" (
        _: _: {
          dnsProvider = cfg.dns.provider;
          environmentFile = "/run/n3x/secrets/${cfg.dns.secret}";
        }
      )
    );

    systemd.services = forDomains "acme-order-renew-" (
      domain: _: {
        # NixOS sets a pause of 15 minutes, but leaves the next try to its daily timer.
        serviceConfig.Restart = lib.mkDefault "on-failure";
        # lego syncs nothing, so a power cut or a snapshot could leave empty keys.
        serviceConfig.ExecStopPost = [
          "${pkgs.findutils}/bin/find ${state}/.minica ${state}/.lego/accounts ${state}/.lego/${domain} ${state}/${domain} -exec ${pkgs.coreutils}/bin/sync {} +"
        ];
      }
    );
  };
}
