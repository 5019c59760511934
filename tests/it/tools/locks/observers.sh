# shellcheck shell=bash
member 1 --enable-v2
gryadkactl status --wait 100s
for n in 1 2 3 4 5; do etcdctl put other $n; done
gryadkactl elect boss --observe >seen &
gryadkactl v3 elect boss --observe >seen-in-v3 &
shows() { [[ $(tail -1 seen) == "$1" ]]; }
echo none >expected
leads() {
  eventually shows "$1"$'\t'"$2"
  printf '%s\t%s\nnone\n' "$1" "$2" >>expected
}
eventually shows none

hold gryadkactl elect boss both
leads "$(<token)" both
eventually grep $'\tboth$' seen-in-v3
resign
eventually shows none

hold gryadkactl v3 elect boss three
leads "$(<token)" three
resign
eventually shows none

curl -sf -XPUT "${v2:?}/boss?prevExist=false" -d value=two -d ttl=600
leads "$(created boss)" two
is_held elect boss loser
gryadkactl del boss
eventually shows none
diff expected seen
