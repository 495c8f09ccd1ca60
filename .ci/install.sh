# shellcheck shell=bash
# Installs the programs that the tests drive; .ci/run sources this file. A test whose program is
# still missing afterwards is skipped, which .ci/run counts as a failure.

ruff_version=0.16.9 # pinned, because the gate enforces its formatting

cache=${XDG_CACHE_HOME:-$HOME/.cache}
PATH=$PATH:/usr/sbin:/sbin:$cache/peer-ci/bin # conda's last: Valkey brings a redis-server too
PATH=$cache/peer-ci-prometheus/bin:$PATH       # first: Debian's Prometheus lacks consul_sd_configs
PATH=$PATH:$cache/peer-ci-ruff/bin:$cache/peer-ci-node/bin
node_linters=$cache/peer-ci-eslint/node_modules
PATH=$PATH:$node_linters/.bin
export NODE_PATH=$cache/peer-ci-npm/node_modules
PATH=$PATH:$NODE_PATH/.bin:$cache/peer-ci-next/node_modules/.bin
export PEER_TEST_REQUIRE=redis # or some tests would fall back to an embedded Redis

# from_debian PROGRAM:PACKAGE... installs the packages whose program is missing. A PROGRAM with a
# slash is a file.
from_debian() {
	local pair program missing=()
	for pair; do
		program=${pair%%:*}
		command -v "$program" >/dev/null || [ -e "$program" ] || missing+=("${pair#*:}")
	done
	[ ${#missing[@]} -gt 0 ] || return 0
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		echo "Install these packages, or run this as root on Debian: ${missing[*]}" >&2
		exit 69
	fi
	apt-get -qq update
	DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}" >/dev/null
	echo "installed ${missing[*]}"
}

# drop_outdated FOLDER PACKAGE[=VERSION]... removes a conda folder of the cache that lacks one of these versions.
drop_outdated() {
	local prefix=$cache/$1 package
	shift
	for package; do
		[[ $package != *=* ]] || compgen -G "$prefix/conda-meta/${package/=/-}[.-]*" >/dev/null || rm -rf "$prefix"
	done
	hash -r
}

# from_conda FOLDER PROGRAM[=VERSION]... installs programs that Debian lacks, into a folder of the cache.
from_conda() {
	local prefix=$cache/$1 program
	drop_outdated "$@"
	shift
	for program; do
		command -v "${program%=*}" >/dev/null && continue
		if ! command -v micromamba >/dev/null; then
			echo "Install micromamba, or these programs: $*" >&2
			exit 69
		fi
		rm -rf "$prefix"
		timeout 600 micromamba create -yq -p "$prefix" -c conda-forge "$@" >/dev/null
		return
	done
}

# from_npm FOLDER PACKAGE@VERSION... installs packages into a folder of the cache, unless it has these versions.
from_npm() {
	local prefix=$cache/$1 package
	shift
	for package; do
		grep -qs "\"version\": \"${package##*@}[.\"]" "$prefix/node_modules/${package%@*}/package.json" && continue
		rm -rf "$prefix"
		timeout 600 npm install --silent --ignore-scripts --prefix "$prefix" "$@"
		return
	done
}

install_programs() {
	from_debian redis-server:redis-server ip:iproute2 iptables:iptables nft:nftables gcc:gcc \
		curl:curl jq:jq python3:python3 flock:util-linux haproxy:haproxy \
		openssl:openssl mypy:mypy /usr/share/doc/python3-typeshed:python3-typeshed \
		/usr/share/doc/python3-venv:python3-venv /usr/share/doc/python3-wheel-whl:python3-wheel-whl \
		/usr/share/doc/python3-fastapi:python3-fastapi /usr/share/doc/python3-httpx:python3-httpx \
		/usr/share/doc/python3-requests:python3-requests pytest-3:python3-pytest
	from_conda peer-ci-ruff "ruff=$ruff_version"
	drop_outdated peer-ci-node nodejs=26
	command -v node >/dev/null || from_conda peer-ci-node nodejs=26 # Debian's is too old
	from_npm peer-ci-eslint eslint@10.18 @eslint/js@10.0 globals@17 typescript@7.1 @types/node@26 @types/express@5.0
	[ "$1" = full ] || return 0
	from_debian /usr/share/doc/postgresql:postgresql mariadbd:mariadb-server supervisord:supervisor cron:cron logger:bsdutils php:php-cli \
		/usr/share/doc/php-curl:php-curl /usr/share/doc/python3-psycopg2:python3-psycopg2 /usr/share/doc/python3-pymysql:python3-pymysql
	from_debian make:make sudo:sudo pgrep:procps /usr/share/doc/busybox-static:busybox-static
	from_debian chromium:chromium promtool:prometheus nginx:nginx-light /usr/share/doc/libnginx-mod-stream:libnginx-mod-stream caddy:caddy zsh:zsh fish:fish \
		dnsmasq:dnsmasq-base unbound:unbound /usr/share/doc/python3-consul2:python3-consul2 \
		qemu-system-x86_64:qemu-system-x86 debootstrap:debootstrap mkfs.ext4:e2fsprogs ssh:openssh-client \
		/usr/share/doc/python3-pip:python3-pip /usr/share/doc/python3-setuptools:python3-setuptools \
		/usr/share/doc/python3-wheel:python3-wheel gunicorn:gunicorn uvicorn:uvicorn uwsgi-core:uwsgi-core \
		/usr/share/doc/uwsgi-plugin-python3:uwsgi-plugin-python3 /usr/share/doc/python3-gevent:python3-gevent \
		/usr/share/doc/python3-flask:python3-flask /usr/share/doc/python3-celery:python3-celery \
		/usr/share/doc/python3-redis:python3-redis /usr/share/doc/python3-django:python3-django \
		/usr/share/doc/python3-pytest-django:python3-pytest-django \
		/usr/share/doc/python3-pytest-xdist:python3-pytest-xdist /usr/share/doc/python3-freezegun:python3-freezegun
	from_conda peer-ci traefik valkey-server consul actionlint
	[ -x "$cache/peer-ci-prometheus/bin/prometheus" ] ||
		timeout 600 micromamba create -yq -p "$cache/peer-ci-prometheus" -c conda-forge prometheus >/dev/null
	if ! command -v redis6-server >/dev/null; then
		timeout 600 micromamba create -yq -p "$cache/peer-ci-redis6" -c conda-forge 'redis-server=6' >/dev/null
		mkdir -p "$cache/peer-ci/bin"
		ln -sf "$cache/peer-ci-redis6/bin/redis-server" "$cache/peer-ci/bin/redis6-server"
	fi
	from_npm peer-ci-npm ajv@8.21.0 consul@2.0.1 esbuild@0.28.2 express@5.3.0 jest@30.5.2 jest-environment-jsdom@30.5.2 \
		msw@3.0.13 nock@15.0.7 pm2@7.1.5 vitest@5.1.2
	from_npm peer-ci-next next@16.5.3 react@19.3.1 react-dom@19.3.1
}
