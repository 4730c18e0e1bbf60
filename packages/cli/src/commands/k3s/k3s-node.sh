# n3x-k3s: decides how k3s starts on this machine, and takes it out of service and back. k3s-node.nix sets these variables:
#   k3s, role       the program, and server or agent
#   servers         names or addresses that lead to the servers
#   token           file with the token of this role; agent_token: for a server, the file with the agents' token
#   interface       the link to the other nodes, or empty for that of the default route
#   node, port      the name of this node, or empty for the host's name; and the port of `serve`
set -euf
data=/var/lib/rancher/k3s
etcd=$data/server/db/etcd
run=/run/n3x-k3s
cordoned=/var/lib/rancher/n3x-cordoned
served=/var/lib/rancher/n3x-was-ready
node=${node:-$(uname -n | tr A-Z a-z)}
is_ready='{.status.conditions[?(@.type=="Ready")].status}'

fail() {
  echo "n3x-k3s: $*" >&2
  exit 1
}
as_node() { "$k3s" kubectl --kubeconfig=$data/agent/kubelet.kubeconfig --cache-dir=$run/cache "$@"; }
as_admin() { "$k3s" kubectl --kubeconfig=/etc/rancher/k3s/k3s.yaml --cache-dir=$run/cache "$@"; }
# Prints "STATE NODE" of another machine, or nothing.
ask() { curl --silent --noproxy '*' --max-time 12 "http://$1:$port/" || true; }

# A failed join leaves the directory of etcd behind, so only its log counts. k3s tests the same path.
stored() {
  if [ "$role" = agent ]; then
    [ -s $data/agent/client-kubelet.crt ] && echo member || echo empty
  elif [ -e $etcd/tombstone ]; then
    echo removed
  else
    [ -d $etcd/member/wal ] && echo member || echo empty
  fi
}

# The API's port also accepts without etcd, and a node's record stays Ready for a while after its reboot.
works() {
  [ "$role" = agent ] || as_node --request-timeout=4s get --raw /readyz >/dev/null 2>&1 || return 1
  seen=$(as_node --request-timeout=4s get node "$node" -o "jsonpath=$is_ready {.status.nodeInfo.bootID}" 2>/dev/null) || return 1
  [ "$seen" = "True $(cat /proc/sys/kernel/random/boot_id)" ]
}

state() {
  now=$(stored)
  if [ "$now" = member ] && works; then echo ready; else echo "$now"; fi
}

# Sets `why` if k3s must not start yet. An empty server without a peer would found a second cluster.
plan() {
  why= peer= now=$(stored)
  link=${interface:-$(ip -4 route show default | sed -n '1s/.* dev \([^ ]*\).*/\1/p')}
  # n3xd marks the floating address of its cluster as deprecated.
  address=$(ip -4 -o address show dev "$link" scope global -deprecated 2>/dev/null | sed -n '1s/.* inet \([0-9.]*\).*/\1/p')
  [ -n "$address" ] || why="an IPv4 address on ${link:-a link with a default route}"
  for file in $token $agent_token; do [ -s "$file" ] || why="the secret $file"; done
  [ "$now" != removed ] || why='"n3x-k3s rejoin", because this server was removed from etcd'
  [ -z "$why" ] || return 0
  # A server with data knows its peers, and they may need it to get ready.
  [ "$role" != server ] || [ "$now" != member ] || return 0
  for server in $servers; do
    case $(ask "$server") in 'ready '*) peer=$server && break ;; esac
  done
  if [ -z "$peer" ]; then
    [ -e $run/found ] || why='a ready server, or for "n3x-k3s init"'
  elif [ "$role" = server ] && [ -e $data/server/db/state.db ]; then
    why="you to move $data/server away, which has the database of another cluster"
  fi
}

prepare() {
  told=
  while plan && [ -n "$why" ]; do
    [ "$why" = "$told" ] || echo "n3x-k3s: waiting for $why" >&2
    told=$why
    sleep 2
  done
  # NixOS leaves the links of removed manifests behind, and one that dangles keeps k3s from applying any.
  [ ! -d $data/server/manifests ] || find $data/server/manifests -xtype l -lname '/nix/store/*' -delete
  mkdir -p $run
  {
    printf '%s: "%s"\n' node-ip "$address" flannel-iface "$link" token-file "$token"
    [ -z "$peer" ] || echo "server: \"https://$peer:6443\""
    if [ "$role" = server ]; then
      [ -n "$peer" ] || [ "$now" = member ] || echo 'cluster-init: true'
      echo "agent-token-file: \"$agent_token\""
      echo 'tls-san:'
      printf '  - "%s"\n' $servers
    fi
  } >$run/config.yaml
}

# Only the first server may found, so two calls cannot make two clusters.
init() {
  [ "$role" = server ] || fail "this is an agent: run it on $1"
  for server; do
    answer=$(ask "$server")
    [ -n "$answer" ] || fail "$server does not answer on port $port, and it may have a cluster: start it, and try again"
    [ "${answer%% *}" = empty ] || fail "$server has a cluster already, which this server joins once it is ready"
    [ "$server" != "$1" ] || [ "$answer" = "empty $node" ] || fail "only the first server founds a cluster: run it on $1"
  done
  mkdir -p $run
  : >$run/found
  echo "k3s founds a cluster on $node, and the other nodes join it"
}

need_peers() {
  [ "$role" = server ] || return 0
  all=$(as_admin get nodes -l node-role.kubernetes.io/etcd -o "jsonpath={range .items[*]}{.metadata.name}=$is_ready {end}")
  for one in $all; do
    [ "${one#*=}" = True ] || fail "the server ${one%=*} is not ready, so etcd cannot spare $node"
  done
}

before() {
  rm -f $served
  # The way out for a host whose k3s is broken.
  systemctl --quiet is-active k3s && [ "$(stored)" = member ] || return 0
  if ! works; then
    [ "$1" = live ] || fail "$node is not ready, so it cannot be drained. To reboot it anyway, first run: systemctl stop k3s"
    return
  fi
  need_peers
  : >$served
  # Pods outlive a restart of k3s, and etcd does not.
  if [ "$1" != live ]; then
    was=$(as_node get node "$node" -o 'jsonpath={.spec.unschedulable}')
    [ "$was" = true ] || { : >$cordoned && sync -f $cordoned; }
    as_node drain "$node" --ignore-daemonsets --delete-emptydir-data
    need_peers
  fi
}

heartbeat() { as_node --request-timeout=4s -n kube-node-lease get lease "$node" -o 'jsonpath={.spec.renewTime}' 2>/dev/null; }

# A node that an admin has cordoned stays so.
after() {
  # A node that was broken before its turn must not hold up every rollout.
  if [ ! -e $served ]; then
    [ -e $cordoned ] || return 0
    works || { echo "n3x-k3s: $node is not ready, so it stays cordoned: fix it, and run n3x-k3s after" >&2 && return; }
  fi
  echo "n3x-k3s: waiting until $node is ready" >&2
  # After a live switch the record is still Ready, so only a new heartbeat shows that the kubelet runs.
  until systemctl --quiet is-active k3s && first=$(heartbeat); do sleep 2; done
  until last=$(heartbeat) && [ "$last" != "$first" ]; do sleep 2; done
  until works && { [ ! -e $cordoned ] || as_node uncordon "$node"; }; do sleep 2; done
  rm -f $served $cordoned
}

verb=${1:-}
[ $# = 0 ] || shift
[ "$(id -u)" = 0 ] || fail 'run it as root'
case $verb in
  state | prepare | after) $verb ;;
  before) before "${1:-reboot}" ;;
  init) init ${*:-$servers} ;;
  started) rm -f $run/found ;;
  kubectl) as_admin "$@" ;;
  kubeconfig) as_admin config view --raw -o json ;;
  snapshot) "$k3s" etcd-snapshot save --name "$1" ;;
  forget)
    [ $# = 1 ] || fail 'usage: n3x-k3s forget NODE'
    [ "$role" = server ] && [ "$1" != "$node" ] || fail 'run it on another server'
    # k3s removes the member of etcd before it lets the record go.
    as_admin delete node "$1" --ignore-not-found --timeout=120s
    as_admin -n kube-system delete secret "$1.node-password.k3s" --ignore-not-found
    ;;
  rejoin)
    if [ "$(stored)" = removed ]; then rm -rf $etcd.removed && mv $etcd $etcd.removed; fi
    systemctl restart --no-block k3s
    ;;
  serve) exec socat -T 15 -t 15 "TCP4-LISTEN:$port,reuseaddr,fork,max-children=8" "EXEC:$0 answer" ;;
  answer)
    # Nothing of the request is used.
    dd bs=4096 count=1 of=/dev/null 2>/dev/null
    now=$(state)
    [ "$now" = ready ] && code='200 OK' || code='503 Service Unavailable'
    printf 'HTTP/1.0 %s\r\nContent-Length: %s\r\n\r\n%s %s\n' "$code" $((${#now} + ${#node} + 2)) "$now" "$node"
    ;;
  *) fail 'usage: n3x-k3s state | init | forget NODE | rejoin | before | after' ;;
esac
