# shellcheck shell=bash
flags=(--initial-cluster 'm1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380')
member 1 "${flags[@]}" --enable-v2
member 2 "${flags[@]}"
choices=(127.0.0.1:2379 127.0.0.2:2379 '127.0.0.2:2379,127.0.0.1:2379')
gryadkactl status --wait 100s --endpoints "${choices[2]}"
for first in "${choices[@]}"; do
  hold gryadkactl lock job --endpoints "$first"
  for second in "${choices[@]}"; do is_held lock job --endpoints "$second"; done
  resign
done
