# Reads the output of `cargo test --no-fail-fast` that has failed. Prints "REASON<tab>TEST" for each
# test that this machine cannot run, and exits with 1 if anything else went wrong.

/^---- .* stdout ----$/ { test = $2 }
/^cannot run here: / && test != "" && !((programs, test) in is_listed) {
  is_listed[programs, test] = 1
  listed++
  print substr($0, length("cannot run here: ") + 1) "\t" test
}

# A test may run itself again in a child process, so only the last summary of a program counts.
/^test result: FAILED/ { failed_here = $6 }
/^error: (doc)?test failed/ {
  if (!failed_here) has_crashed = 1
  failed += failed_here
  failed_here = 0
  test = ""
  programs++
}

/^error: [0-9]+ targets? failed/ { has_finished = 1 }

END { exit !has_finished || has_crashed || !failed || failed != listed }
