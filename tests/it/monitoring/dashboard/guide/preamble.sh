# shellcheck shell=bash
# shellcheck disable=SC1091 # It reads files that exist only at run time.
ssh() { local root=~/${1#root@}; shift; local line="$*"; (eval "${line//\/etc\//$root/etc/}"); }
chown() { :; }
systemctl() { :; }
if [ -d ~/cluster ]; then cd ~/cluster || exit; fi
if [ -f env ]; then . ./env; fi
