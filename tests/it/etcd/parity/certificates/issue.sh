# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
issue() {
  case $3 in
  P-*) key="EC -pkeyopt ec_paramgen_curve:$3" ;;
  ED25519) key=$3 ;;
  *) key="RSA -pkeyopt rsa_keygen_bits:$3" ;;
  esac
  openssl genpkey -algorithm $key -out $1.key
  signer="-CA $2.pem -CAkey $2.key"
  [[ $1 != "$2" ]] || signer="-signkey $1.key"
  tr ' ' '\n' <<<"$4" >extensions
  openssl req -new -key $1.key -subj /CN=$1 |
    openssl x509 -req $signer -set_serial 1$RANDOM -days 2 ${4:+-extfile extensions} "${@:5}" >$1.pem
  [[ $2 != via* ]] || cat $2.pem >>$1.pem
}
# backdate NAME ISSUER START SECTION: signs NAME.key again, with an extension from this section.
backdate() {
  printf '%s\n' [own] database=$1.index rand_serial=yes policy=any [any] commonName=supplied \
    '[client]' $CLIENT '[issuer]' $CA >$1.cnf
  touch $1.index
  openssl req -new -key $1.key -subj /CN=${1##*/} -out $1.csr
  openssl ca -batch -notext -config $1.cnf -name own -cert $2.pem -keyfile $2.key -in $1.csr \
    -out $1.pem -outdir . -md sha256 -startdate $3 -days 2 -extensions $4
}
trust() { issue $1 $1 "${@:2}"; cat $1.pem >>trusted.pem; }
CA=basicConstraints=critical,CA:TRUE CLIENT=extendedKeyUsage=clientAuth
# Otherwise curl refuses to present a weak certificate.
printf 'openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\n' >lax.cnf
echo CipherString=DEFAULT@SECLEVEL=0 >>lax.cnf
