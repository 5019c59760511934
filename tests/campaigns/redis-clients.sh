#!/usr/bin/env bash
# Redis's lock, cache and rate limiter libraries, unmodified, on Redis and on three nodes
#
#   bin/campaign redis-clients [--setups redis direct sentinel] [--libraries NAME...]
#                              [--patience 120]
#
# --libraries runs only the named libraries of redis_api/workers.py. A library fails if it does
# not recover from a fault within --patience seconds. Set CAMPAIGN_VENV to a directory to keep
# what is installed and compiled.
#
# Needs Node.js 26, Go 1.27, and root or sudo.
#
# Each node is killed and cut off in turn. Locks must be exclusive, be extendable and expire, counters
# must be exact, and no key may be left without its TTL. In one more test, a rate limiter and a lock share
# one ioredis client on a slow disk. The Java libraries need a JDK and Maven.
#
# django-redis overwrites a counter after an error reply, so such a counter may admit too many requests.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

# Debian 12 lacks redis-client, so this unpacks Debian 13's package from the configured mirror.
unpack_redis_client() {
  local directory=$installed/ruby mirror
  [[ ! -d $directory/usr ]] || return 0
  mirror=$(apt-get indextargets --no-release-info --format "\$(REPO_URI)" | sed -n '\|/debian/$|p')
  [[ -n $mirror ]] || refuse "apt has no Debian mirror, from which to fetch ruby-redis-client"
  mkdir -p "$directory"/{lists/partial,none}
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror%%$'\n'*}" \
    trixie main >"$directory/sources.list"
  local apt=(apt-get -qq -o "Dir::Cache=$directory" -o "Dir::State::lists=$directory/lists"
    -o "Dir::Etc::sourcelist=$directory/sources.list" -o "Dir::Etc::sourceparts=$directory/none"
    -o "APT::Sandbox::User=$(id -un)")
  "${apt[@]}" update
  (cd "$directory" && "${apt[@]}" download ruby-redis-client/trixie)
  dpkg -x "$directory"/ruby-redis-client_*.deb "$directory"
}

help_if_asked "$@"
install_packages redis-server:redis-server node:nodejs npm:npm php:php-cli ruby:ruby strace:strace
for package in php-predis php-redis php-illuminate-cache php-illuminate-redis ruby-redis \
  ruby-connection-pool ruby-activesupport ruby-rack-attack; do
  dpkg-query --show --showformat "\${db:Status-Status}" "$package" 2>/dev/null | grep -qx installed ||
    install_packages "$package:$package"
done
install_python redis==8.2.1 django==5.2.20 django-redis==7.0.0 flask==3.1.3 flask-limiter==4.1.1 \
  limits==5.8.0 redlock-py==1.0.8 pottery==3.0.1
installed=$(absolute "$CAMPAIGN_VENV")
npm install --silent --ignore-scripts --no-audit --no-fund --save-exact --prefix "$installed" \
  ioredis@6.2.0 redlock@4.2.0 redlock5@npm:redlock@5.0.0-beta.2 redis-semaphore@5.8.0 \
  rate-limiter-flexible@11.7.1 redis@5.12.5 express@5.3.0 express-rate-limit@8.7.4 \
  rate-limit-redis@6.0.1
unpack_redis_client >&2
build_java "$campaigns/redis_api/workers/java" "$installed/java"
build_go "$campaigns/redis_api/workers/go" "$installed/go-worker"
run_isolated redis_api/clients.py --node "$(command -v node)" --java "$(command -v java)" \
  --installed "$installed" "$@"
