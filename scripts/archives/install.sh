#!/bin/sh
# Installs or upgrades raft-p2p from an archive. It needs no root, and downloads nothing.
#
#   PREFIX/bin/raft-p2p              the command: a link through `current`
#   PREFIX/lib/raft-p2p/current      a link to the version in use
#   PREFIX/lib/raft-p2p/versions/    a folder for each install
#
# One rename of `current` changes the version, so an interruption leaves the old one or the new one.
set -eu
umask 022
unset CDPATH TAR_OPTIONS

USAGE='usage: sh install.sh [ARCHIVE] [--prefix DIR] [--sha256 HEX] [--join INVITATION [FLAG...]]
  ARCHIVE        default: the one for this machine beside this script
  --prefix DIR   where to install (default: ~/.local, and for root /usr/local)
  --sha256 HEX   the checksum of the archive (default: from SHA256SUMS beside it)
  --join ...     then run a node of that cluster as a service; all further words are its flags'
NEEDS_64_BITS='a 64-bit operating system is required, but this one has 32 bits. Nothing was installed'

fail() {
  printf 'install.sh: %s\n' "$1" >&2
  exit "${2:-1}"
}

misused() {
  fail "$1
$USAGE" 2
}

quoted() {
  case $1 in
    *[!A-Za-z0-9_./-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf %s "$1" ;;
  esac
}

add_archive() {
  if [ ! -f "$1" ] || [ ! -r "$1" ]; then fail "there is no readable file $1"; fi
  archives=${archives:+$archives
}$1
}

# `node_words` counts the arguments after --join, and `archives` has one name in each line.
read_arguments() {
  archives='' prefix='' wanted='' node_words=0
  while [ $# -gt 0 ]; do
    case $1 in
      -h | --help) printf '%s\n' "$USAGE" && exit ;;
      --prefix=?*) prefix=${1#*=} ;;
      --sha256=?*) wanted=${1#*=} ;;
      --prefix | --sha256)
        [ -n "${2:-}" ] || misused "$1 needs a value"
        if [ "$1" = --prefix ]; then prefix=$2; else wanted=$2; fi
        shift
        ;;
      --join)
        [ -n "${2:-}" ] || misused '--join needs an invitation'
        node_words=$(($# - 1))
        break
        ;;
      -*) misused "unknown flag $1" ;;
      *) add_archive "$1" ;;
    esac
    shift
  done
  if [ -z "$archives" ]; then
    for one in "$(dirname -- "$0")"/raft-p2p-*.tar.gz; do [ ! -f "$one" ] || add_archive "$one"; done
    [ -n "$archives" ] || misused "an archive is required, but none is named or lies beside $0"
  fi
  if [ -z "$prefix" ] && [ "$(id -u)" = 0 ]; then prefix=/usr/local; fi
  case $prefix in
    '') prefix=${HOME:?is not set, so give --prefix DIR}/.local ;;
    \~ | \~/*) prefix=$HOME${prefix#?} ;;
    /*) ;;
    *) prefix=$PWD/$prefix ;;
  esac
}

check_sum() {
  found=$(sha256sum <"$archive")
  found=${found%% *}
  source=--sha256
  if [ -z "$wanted" ]; then
    source=$(dirname -- "$archive")/SHA256SUMS
    [ -f "$source" ] || fail "a checksum is required, but there is no $source. Copy it there, or give --sha256 HEX"
    # The names do not count, because a browser renames a second download.
    wanted=$(cat "$source")
  fi
  # A sum may stand after a BOM or `sha256:`, or at the end of a line in the BSD form.
  sums=$(printf '%s\n' "$wanted" | LC_ALL=C grep -aoE '[0-9A-Fa-f]{64,}') ||
    fail "$source must have a checksum of 64 hex digits, but has none"
  printf '%s\n' "$sums" | grep -qix "$found" ||
    fail "the checksum of $archive must be the one in $source, but is $found. The archive is damaged, or of another release: copy both again"
}

# A folder of downloads may also have the archive of another architecture, or of an earlier release.
choose_archive() {
  archive=$archives
  [ "$(printf '%s\n' "$archives" | wc -l)" -gt 1 ] || return 0
  fitting=$(printf '%s\n' "$archives" | while IFS= read -r archive; do
    case ${archive##*/} in *"-$platform"*) ! (check_sum) 2>/dev/null || printf '%s\n' "$archive" ;; esac
  done)
  if [ -z "$fitting" ] || [ "$(printf '%s\n' "$fitting" | wc -l)" -gt 1 ]; then
    misused "one archive is required that is for $platform and has the checksum. Name it; there are:
$archives"
  fi
  archive=$fitting
  printf 'Of several archives, only %s is for %s and has the checksum.\n' "$archive" "$platform"
}

# A running node loads files and starts its apps from its own version, so that one stays.
remove_unused() {
  [ -e /proc/self/exe ] || return 0
  used=$(
    readlink -f "$home/current/runtime/node" || :
    ls -l /proc/[0-9]*/exe 2>/dev/null || :
  )
  for folder in "$home"/versions/[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]-??????; do
    case $used in
      *"/${folder##*/}/"*) ;;
      *) rm -rf "$folder" ;;
    esac
  done
}

# A signal can come just after the switch, so the link decides whether the new folder is needed.
clean_up() {
  [ "$(readlink "$home/current")" = "versions/${fresh##*/}" ] || rm -rf "$fresh"
}

unpack() {
  fresh=$(mktemp -d "$home/versions/$(date -u +%Y%m%d)-XXXXXX")
  trap clean_up EXIT
  trap 'exit 1' HUP INT TERM
  chmod 755 "$fresh"
  (cd "$fresh" && tar -xzo --strip-components=1 -f -) <"$archive" ||
    fail "$archive could not be unpacked into $home, which needs 400 MB. Nothing was installed"
  [ -f "$fresh/runtime/platform" ] || fail "an archive of raft-p2p for $platform is required, but $archive is none"
  built_for=$(cat "$fresh/runtime/platform")
  [ "$built_for" = "$platform" ] || fail "this machine needs the archive for $platform, but $archive is for $built_for"
  version=$("$fresh/bin/raft-p2p" --version) && return
  # A 32-bit Raspberry Pi OS may have a 64-bit kernel, so uname does not tell.
  [ "$(getconf LONG_BIT 2>/dev/null)" != 32 ] || fail "$NEEDS_64_BITS"
  if ldd "$fresh/runtime/node" 2>/dev/null | grep -q 'libatomic.*not found'; then
    fail "Node needs the library libatomic, but this machine lacks it, so nothing was installed. As root, run \`apt install libatomic1\` on Debian and Ubuntu, or \`dnf install libatomic\` on Fedora and RHEL. Then run this script again"
  fi
  fail "the new version does not run here, so nothing was installed. It needs glibc 2.33 or later (not Alpine), and a file system without noexec"
}

switch_over() {
  # After a power cut, the link must not lead to files that never reached the disk.
  sync -f "$fresh"
  ln -sfn "versions/${fresh##*/}" "$home/next"
  mv -fT "$home/next" "$home/current"
  [ -L "$link" ] || ln -s "$launcher" "$link"
  sync -f "$home"
}

tell() {
  printf 'Installed raft-p2p %s as %s\n' "$version" "$link"
  typed=raft-p2p
  if [ "$(readlink -f "$(command -v raft-p2p)")" != "$(readlink -f "$link")" ]; then
    typed=$(quoted "$link")
    printf '%s\n' "To call it by its name alone: export PATH=$(quoted "$prefix/bin"):\"\$PATH\""
  fi
  [ "$node_words" = 0 ] || return 0
  if [ "$is_upgrade" = no ]; then
    printf 'For a new cluster: %s start\n' "$typed"
    echo 'To add this machine to a cluster, paste the line that `raft-p2p invite` prints on a member.'
    return
  fi
  for unit in /etc/systemd/system/raft-p2p.service /etc/systemd/system/raft-p2p-run-*.service; do
    [ ! -e "$unit" ] || typed="sudo $(quoted "$link")"
  done
  printf 'A running node keeps its version until it restarts. For a service: %s service restart\n' "$typed"
}

# The node serves files and apps as one of `start` does, unless its flags say otherwise.
run_node() {
  exec 9>&-
  if [ ! -d /run/systemd/system ]; then
    echo 'This machine has no systemd, so the node runs in this terminal.'
    exec "$link" start "$@"
  fi
  for flag in --s3 --functions; do
    case " $* " in *" $flag"[\ =]*) ;; *) set -- "$@" "$flag" ;; esac
  done
  exec "$link" service install "$@"
}

main() {
  read_arguments "$@"
  case $(uname -sm) in
    'Linux x86_64') platform=linux-x64 ;;
    'Linux aarch64' | 'Linux arm64') platform=linux-arm64 ;;
    'Linux armv'* | 'Linux i'?86) fail "$NEEDS_64_BITS" ;;
    *) fail "the archives are for Linux on x64 or arm64, but this is $(uname -sm). Install the npm package" ;;
  esac
  command -v flock >/dev/null || fail 'flock is required, but is not on the PATH. Install the package util-linux'
  choose_archive
  check_sum
  for folder in "$prefix/bin" "$prefix/lib/raft-p2p/versions"; do
    if ! mkdir -p "$folder" || [ ! -w "$folder" ]; then fail "$folder must be writable. Name another place with --prefix DIR"; fi
  done
  prefix=$(cd "$prefix" && pwd -P)
  home=$prefix/lib/raft-p2p link=$prefix/bin/raft-p2p
  launcher=$home/current/bin/raft-p2p
  if { [ -e "$link" ] || [ -L "$link" ]; } && [ "$(readlink "$link")" != "$launcher" ]; then
    fail "$link belongs to another install. Remove that (npm uninstall -g raft-p2p), or give another --prefix"
  fi
  exec 9>>"$home/lock"
  flock -n 9 || fail "$home/lock cannot be locked: another install is running"
  if [ -e "$link" ]; then is_upgrade=yes; else is_upgrade=no; fi
  remove_unused
  unpack
  switch_over
  tell
  shift $(($# - node_words))
  [ $# = 0 ] || run_node "$@"
}

# This comes last, so that a truncated copy of the script does nothing.
main "$@"
