# shellcheck shell=bash
export DPKG_ROOT=$PWD
mkdir -p etc/systemd/system/multi-user.target.wants; cd "$_" || exit
ln -s /lib/systemd/system/{etcd,gryadka-etcd}.service .
ln -s /usr/lib/systemd/system/gryadka-archive.service .
ln -s /lib/systemd/system/gryadka@.service gryadka@r1.service
ln -s /etc/systemd/system/gryadka@own.service .
sh "$ROOT/configs/debian/postrm" upgrade; find . -mindepth 1 -maxdepth 1 | wc -l
sh "$ROOT/configs/debian/postrm" purge; ls
