# shellcheck shell=sh
# The guide's script `issue`, for certificates that last LIFETIME seconds. `openssl req` counts
# only days.
#
#   sh issue.sh PATH [HOSTS]
set -e
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
: >"$work/index"
cat >"$work/config" <<END
[short]
database = $work/index
serial = $work/serial
copy_extensions = copy
policy = names
[names]
commonName = supplied
END
openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/CN=${1##*/}" \
  -keyout "$1.key" -out "$work/request" -addext basicConstraints=critical,CA:FALSE \
  -addext "extendedKeyUsage=clientAuth${2:+,serverAuth}" ${2:+-addext "subjectAltName=$2"}
openssl ca -batch -notext -config "$work/config" -name short -md sha256 -rand_serial \
  -cert ca.pem -keyfile ca.key -outdir "$work" -in "$work/request" -out "$1.pem" \
  -enddate "$(date -u -d "${LIFETIME:?} seconds" +%y%m%d%H%M%SZ)"
