#!/usr/bin/env bash
# Redis's lock, cache and rate limiter libraries, unmodified, on Redis and on three nodes
#
#   bin/campaign redis-clients [--setups redis direct sentinel]
#
# Needs Node.js 20, and root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages redis-server:redis-server node:nodejs npm:npm php:php-cli ruby:ruby strace:strace
[[ -d /usr/share/php/Predis ]] || install_packages php-predis:php-predis
php -m | grep -qx redis || install_packages php-redis:php-redis
ruby -rredis -e '' 2>/dev/null || install_packages ruby-redis:ruby-redis
install_python redis==8.2.1 django==5.2.20
npm install --silent --ignore-scripts --no-audit --no-fund --save-exact --prefix "$CAMPAIGN_VENV" \
  ioredis@6.2.0 redlock@4.2.0 redlock5@npm:redlock@5.0.0-beta.2 redis-semaphore@5.8.0 \
  rate-limiter-flexible@11.7.1 redis@5.12.5
run_isolated redis_clients.py --node "$(command -v node)" \
  --modules "$(absolute "$CAMPAIGN_VENV")/node_modules" "$@"
