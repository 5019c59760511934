# Reads the output of `cargo test` under .ci/timed. Prints a line for each module, two levels deep,
# that begins with the sum of its tests' elapsed times.

/^ +Running / {
  program = $NF
  gsub(/^.*\/|-[0-9a-f]+\)$/, "", program)
}

/^test .* <[0-9.]+s>$/ {
  depth = split($2, path, "::") - 1
  module = program " " (depth > 0 ? path[1] : "")
  if (depth > 1 && path[2] != "tests") module = module "::" path[2]
  seconds[module] += substr($NF, 2, length($NF) - 3)
  tests[module]++
}

END { for (module in seconds) printf "%6.0f s %4d tests  %s\n", seconds[module], tests[module], module }
