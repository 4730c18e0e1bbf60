# Longhorn for k3s on the hosts, with its replicas' traffic on the interface `storage` of the host network. Import it on
# every node. It evaluates, and has never run.
{ config, lib, pkgs, ... }:
let
  network = config.services.n3x.hostNetwork;
  inherit (network.interfaces) storage;
  main = if network.profile == "bonding-vlans" then "trunk" else lib.head network.links;
  link = lib.findFirst (name: name != null) main [
    storage.bridge
    (lib.mapNullable (_: "storage") storage.vlan)
    storage.link
  ];
  chart = name: repo: targetNamespace: values: {
    content = {
      apiVersion = "helm.cattle.io/v1";
      kind = "HelmChart";
      metadata = { inherit name; namespace = "kube-system"; };
      # Add a `version` before you store data.
      spec = {
        inherit repo targetNamespace;
        chart = name;
        createNamespace = true;
        valuesContent = builtins.toJSON values;
      };
    };
  };
  cni = {
    confDir = "/var/lib/rancher/k3s/agent/etc/cni/net.d";
    binDir = "/var/lib/rancher/k3s/data/cni/";
  };
in
{
  services.openiscsi = {
    enable = true;
    name = "iqn.2026-01.internal.n3x:${config.networking.hostName}";
  };
  environment.systemPackages = [ pkgs.nfs-utils ];
  # Longhorn looks for the host's programs in the usual folders, which NixOS does not have.
  systemd.tmpfiles.settings.longhorn."/usr/local/bin".L.argument = "/run/current-system/sw/bin";

  services.k3s.manifests = lib.mkIf (config.services.n3x.k3s.role == "server") {
    # Multus gives pods a second interface, and Whereabouts its address.
    multus = chart "rke2-multus" "https://rke2-charts.rancher.io" "kube-system" {
      config.cni_conf = cni // {
        kubeconfig = "${cni.confDir}/multus.d/multus.kubeconfig";
        multusAutoconfigDir = cni.confDir;
      };
      rke2-whereabouts = { enabled = true; cniConf = cni; };
    };
    storage-network.content = {
      apiVersion = "k8s.cni.cncf.io/v1";
      kind = "NetworkAttachmentDefinition";
      metadata = { name = "storage"; namespace = "kube-system"; };
      spec.config = builtins.toJSON {
        cniVersion = "0.3.1";
        type = "macvlan";
        master = link;
        ipam = {
          type = "whereabouts";
          # No host may have one of these addresses.
          range = "10.0.20.128/25";
          configuration_path = "${cni.confDir}/whereabouts.d/whereabouts.conf";
        };
      };
    };
    longhorn = chart "longhorn" "https://charts.longhorn.io" "longhorn-system" {
      defaultSettings.storageNetwork = "kube-system/storage";
    };
  };
}
