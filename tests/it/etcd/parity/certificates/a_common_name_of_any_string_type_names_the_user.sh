# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
trust ca P-256 $CA; issue server ca P-256 subjectAltName=IP:HOST
for mask in 4 2048; do # T61String and BMPString
  printf '[req]\nstring_mask=MASK:%s\ndistinguished_name=req\n' $mask >mask.cnf
  OPENSSL_CONF=mask.cnf issue root ca P-256 $CLIENT
  cat root.key root.pem >$mask.pem
done
