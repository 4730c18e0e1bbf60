#!/bin/sh
# Replaces nixpkgs's minica, which makes the self-signed certificate before the first order. Debian has another program
# of that name. Takes one domain.
set -eu
key=minica-key.pem cert=minica.pem
eval "set -- $(getopt -o '' -l ca-key:,ca-cert:,domains:,ip-addresses: -- "$@")"
while [ "$1" != -- ]; do
  case $1 in --ca-key) key=$2 ;; --ca-cert) cert=$2 ;; --domains) domain=$2 ;; esac
  shift 2
done
new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "$@"; }
[ -e "$key" ] || new -subj /CN=root -keyout "$key" -out "$cert"
mkdir "$domain"
new -subj /CN=leaf -addext "subjectAltName=DNS:$domain" -CA "$cert" -CAkey "$key" -keyout "$domain/key.pem" -out "$domain/cert.pem"
