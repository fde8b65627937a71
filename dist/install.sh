#!/bin/sh
# Installs Drover from a release. Run it with --help for its usage.
#
# The shell reads everything between the outer braces before it runs any of it, so a truncated download does nothing.
{
  set -eu

  usage() {
    cat <<'END'
Usage: install.sh [--from PATH|URL] [flags] [up|join ARGUMENT...]

Installs Drover from a release, after verifying its checksum. On Linux, it installs the deb or rpm package if the
machine uses one of these formats and the binary otherwise, and the programs that the agent needs. It then runs
"drover up" or "drover join" with the remaining arguments.

Flags:
  --from PATH|URL     the directory or URL that contains SHA256SUMS (default: the directory of this script)
  --binary            install the binary instead of a package
  --bin-dir DIR       where to install the binary; implies --binary (default: /usr/local/bin)
  --no-prerequisites  do not install runc, xfsprogs, e2fsprogs, restic and the like
  --client            install only the CLI: --binary and --no-prerequisites (the default on macOS)

Examples:
  sh install.sh --from ./release up --service
  sh install.sh --from https://example.com/drover/1.2.3 join 10.0.0.1 --token dj1-... --service
  sh install.sh --from ./release --client --bin-dir ~/.local/bin
END
  }

  warn() { printf 'Warning: %s\n' "$*" >&2; }

  fail() {
    printf 'Error: %s\n' "$*" >&2
    exit 1
  }

  usage_error() {
    printf 'Error: %s\nRun "sh install.sh --help" for usage.\n' "$*" >&2
    exit 2
  }

  has() { command -v "$1" >/dev/null 2>&1; }

  # detect_machine sets $os, $arch and $manager.
  detect_machine() {
    case $(uname -s) in
    Linux) os=linux ;;
    Darwin) os=darwin ;;
    *) fail "this script supports Linux and macOS, not $(uname -s). On Windows, unpack the release's zip file." ;;
    esac

    case $(uname -m) in
    x86_64 | amd64) arch=amd64 ;;
    aarch64 | arm64) arch=arm64 ;;
    *) fail "Drover runs on amd64 and arm64, not on $(uname -m)" ;;
    esac

    for manager in apt-get dnf yum zypper apk pacman ''; do
      if has "$manager"; then break; fi
    done
  }

  # fetch NAME copies a file of the release to $work.
  fetch() {
    case $from in
    http://* | https://*)
      url=$from/$(printf %s "$1" | sed 's/+/%2B/g') # S3 reads a plus sign as a space
      if has curl; then
        curl -fsSL --retry 3 --connect-timeout 30 -o "$work/$1" "$url" || fail "cannot download $url"
      elif has wget; then
        wget -q -T 30 -O "$work/$1" "$url" || fail "cannot download $url"
      else
        fail "downloading needs curl or wget; install one of them, or pass a directory to --from"
      fi
      ;;
    *)
      [ -f "$from/$1" ] || fail "$from is not a complete release: it has no file $1"
      cp "$from/$1" "$work/$1"
      ;;
    esac
  }

  # listed FORMAT prints the checksums and names of the release's files for this machine.
  listed() {
    sed -n "s/^\([0-9a-f]\{64\}\) [ *]\(drover_[0-9A-Za-z.+-]*_${os}_$arch\.$1\)\$/\1 \2/p" "$work/SHA256SUMS"
  }

  # choose_format sets $format. A machine keeps the kind of installation that it has, because a binary in /usr/local/bin
  # and its units would hide those of the package.
  choose_format() {
    case $manager in
    apt-get) format=deb ;;
    dnf | yum | zypper) format=rpm ;;
    *) format=tar.gz ;;
    esac

    if [ -e "$root/usr/lib/systemd/system/drover.service" ] && [ "$format" != tar.gz ]; then
      if [ -n "$binary" ] && [ "$bin_dir" = "$root/usr/local/bin" ]; then
        fail "the drover package is installed, and a binary in $bin_dir would hide it; install the package instead"
      fi
    elif [ -e "$bin_dir/drover" ] || [ -z "$(listed "$format")" ]; then
      binary=1
    fi
    [ -z "$binary" ] || format=tar.gz
  }

  # download sets $file to the verified package or archive.
  download() {
    # shellcheck disable=SC2046 # the fields contain no spaces
    set -- $(listed "$format")
    [ $# -gt 0 ] || fail "the SHA256SUMS of $from lists no $format file for $os/$arch"
    [ $# = 2 ] || fail "the SHA256SUMS of $from lists several $format files for $os/$arch; a release has one"

    echo "Fetching $2"
    fetch "$2"
    file=$work/$2

    if has sha256sum; then
      sum=$(sha256sum <"$file")
    elif has shasum; then
      sum=$(shasum -a 256 <"$file")
    else
      fail "verifying the download needs sha256sum or shasum"
    fi
    [ "${sum%% *}" = "$1" ] ||
      fail "$2 is damaged: its SHA-256 checksum is ${sum%% *}, but SHA256SUMS lists $1. Nothing was installed."
  }

  # apt_install waits for the lock, which automatic updates often hold after a machine's first boot.
  apt_install() {
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove \
      -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 \
      -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
  }

  install_from_distribution() {
    case $manager in
    apt-get) apt_install "$@" ;;
    dnf | yum) "$manager" install -y -q "$@" ;;
    zypper) zypper --non-interactive --quiet install "$@" ;;
    apk) apk add --quiet "$@" ;;
    pacman) pacman -S --noconfirm --needed "$@" ;;
    *) return 1 ;;
    esac
  }

  # missing_prerequisites prints the packages whose programs are missing. Docker's packages also provide runc, and would
  # conflict with the distribution's.
  missing_prerequisites() {
    has runc || echo runc
    has mkfs.xfs || echo xfsprogs
    has mkfs.ext4 || echo e2fsprogs
    has restic || echo restic
    has update-ca-certificates || has update-ca-trust || echo ca-certificates
    if [ "$manager" = apt-get ]; then has apparmor_parser || echo apparmor; fi
  }

  install_prerequisites() {
    # shellcheck disable=SC2046 # one package per line
    set -- $(missing_prerequisites)
    [ $# -gt 0 ] || return 0

    echo "Installing $*"
    if [ "$manager" = apt-get ]; then apt-get update -qq || warn "cannot update the package lists"; fi
    if install_from_distribution "$@"; then return; fi

    # Some distributions lack a package, as Red Hat's lack restic.
    for package; do
      if install_from_distribution "$package"; then continue; fi
      [ "$package" != runc ] ||
        fail "cannot install runc, which containers need. Install it and try again, or pass --no-prerequisites."
      warn "cannot install $package; \"drover doctor\" shows what needs it"
    done
  }

  # install_package leaves an installed package of the same version alone, and refuses to downgrade.
  install_package() {
    drover=$root/usr/bin/drover
    if [ "$format" = deb ]; then
      chmod 755 "$work" # apt reads the file as an unprivileged user
      chmod 644 "$file"
      apt_install "$file" || fail "apt-get could not install ${file##*/}"
    elif [ "$(rpm -q drover)" != "$(rpm -qp "$file")" ]; then
      rpm --upgrade "$file" || fail "rpm could not install ${file##*/}"
    fi
  }

  install_binary() {
    drover=$bin_dir/drover
    tar -xzf "$file" -C "$work" drover || fail "cannot unpack ${file##*/}"
    if cmp -s "$work/drover" "$drover"; then return; fi

    # Renaming replaces a running binary, and never leaves half of one.
    partial=$bin_dir/.drover.$$
    { mkdir -p "$bin_dir" && cp "$work/drover" "$partial" && chmod 755 "$partial"; } 2>/dev/null ||
      fail "cannot write to $bin_dir; run this script as root, or choose another directory with --bin-dir"
    "$partial" --version >/dev/null || fail "the binary in ${file##*/} does not run on this machine"
    mv -f "$partial" "$drover"

    if grep -qs "^ExecStart=$drover " "$root/etc/systemd/system/drover.service"; then
      systemctl try-restart drover.service || warn "cannot restart the agent; see: journalctl -u drover"
    fi
  }

  print_next_step() {
    if [ "$(command -v drover)" != "$drover" ] && [ "$format" = tar.gz ]; then
      warn "your shell does not find $drover; add $bin_dir to the start of PATH"
    fi

    if [ -n "$client" ]; then
      echo 'Connect to a cluster with "drover login".'
    elif [ ! -d "$root/var/lib/drover" ]; then
      echo 'Create a cluster with "drover up --service", or join one with "drover join".'
    fi
  }

  root=${INSTALL_TEST_ROOT:-} # a prefix for absolute paths, which only tests set
  from='' binary='' client='' prerequisites=1 partial='' bin_dir=$root/usr/local/bin
  while [ $# -gt 0 ]; do
    case $1 in
    --from | --bin-dir)
      [ $# -gt 1 ] || usage_error "$1 needs a value"
      flag=$1=$2
      shift 2
      set -- "$flag" "$@"
      continue
      ;;
    --from=*) from=${1#*=} ;;
    --bin-dir=*) bin_dir=${1#*=} binary=1 ;;
    --binary) binary=1 ;;
    --no-prerequisites) prerequisites='' ;;
    --client) client=1 ;;
    -h | --help) usage && exit ;;
    up | join) break ;;
    -*) usage_error "unknown flag ${1%%=*}; the flags of \"up\" and \"join\" go after that word" ;;
    *) usage_error "unexpected argument $1; pass a release with --from, and then optionally \"up\" or \"join\"" ;;
    esac
    shift
  done

  if [ -z "$from" ] && [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS" ]; then from=$(dirname "$0"); fi
  [ -n "$from" ] || usage_error "pass the directory or URL of a release with --from"
  [ -n "$bin_dir" ] || usage_error "--bin-dir needs a value"
  from=${from%/} bin_dir=${bin_dir%/}

  PATH=$PATH:$root/usr/sbin:$root/sbin
  detect_machine
  [ "$os" = linux ] || client=1
  if [ -n "$client" ]; then
    [ $# = 0 ] || usage_error "\"drover $1\" starts an agent, which needs Linux and an installation without --client"
    binary=1 prerequisites=''
  fi
  if [ "$(id -u)" != 0 ] && { [ -z "$binary" ] || [ -n "$prerequisites" ]; }; then
    fail "installing packages needs root; use sudo, or install only the CLI with: --client --bin-dir DIR"
  fi

  work=$(mktemp -d)
  trap 'rm -rf "$work" ${partial:+"$partial"}' EXIT
  trap 'exit 130' HUP INT TERM

  fetch SHA256SUMS
  choose_format
  download

  [ -z "$prerequisites" ] || install_prerequisites
  if [ "$format" = tar.gz ]; then install_binary; else install_package; fi
  echo "Installed $("$drover" --version) as $drover"

  if [ $# = 0 ]; then
    print_next_step
    exit
  fi
  rm -rf "$work"
  exec "$drover" "$@"
}
