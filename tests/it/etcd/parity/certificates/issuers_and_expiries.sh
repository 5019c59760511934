# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
trust ca P-256 $CA; issue server ca P-256 subjectAltName=IP:HOST
issue operator ca P-256 $CLIENT -days 1
# The new CA has the old one's name.
mkdir new; (cd new || exit; trust ca P-256 $CA; issue renewed ca P-256 $CLIENT -days 90)
mv new/renewed.* .
cat new/ca.pem >>trusted.pem
# This client's intermediate has an odd name, and expires before the client's own certificate.
issue via ca P-256 $CA -days 3 -subj $'/CN=a"b\\\\c\e[2J\nd'
issue odd via P-256 $CLIENT -days 60
