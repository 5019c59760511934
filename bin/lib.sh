# Shared by the scripts beside it; not run by itself.

# The repository's root, wherever the caller stands.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# The script itself, wherever it goes.
script=$(cd "$(dirname "$0")" && pwd)/$(basename "$0")

# binary NAME: prints the path of a program of this package, which is built
# first when it is not there. GRYADKA_BIN names another directory of programs,
# from which nothing is built.
binary() {
  local path
  if [[ -n ${GRYADKA_BIN:-} ]]; then
    path=$(absolute "$GRYADKA_BIN")/$1
    [[ -x $path ]] || { echo "$path: no such program; see GRYADKA_BIN" >&2; return 1; }
  else
    path=$root/target/release/$1
    if [[ ! -x $path ]]; then
      cargo build --release --bin "$1" --manifest-path "$root/Cargo.toml" \
        --target-dir "$root/target" >&2
    fi
  fi
  printf '%s\n' "$path"
}

# export_commit: sets the commit that --version names in the programs that are built next. It is
# empty unless the source is exactly a commit of this repository.
export_commit() {
  local changes
  export GRYADKA_COMMIT=
  if [[ -e $root/.git ]] && changes=$(git -C "$root" status --porcelain 2>/dev/null) &&
    [[ -z $changes ]]; then
    GRYADKA_COMMIT=$(git -C "$root" rev-parse --short=9 HEAD)
  fi
}

# absolute PATH: the same path, whatever directory the script changes to.
absolute() {
  case $1 in
    /*) printf '%s\n' "$1" ;;
    *) printf '%s\n' "$PWD/$1" ;;
  esac
}

# input PATH: like absolute, but "-" stays, for standard input.
input() {
  if [[ $1 == - ]]; then echo -; else absolute "$1"; fi
}

# run_directory CONFIG: where the process ids and logs of its nodes are.
run_directory() {
  printf 'data/%s/run\n' "$(basename "$1" .json)"
}

# runs PIDFILE DEPLOYMENT: whether the node of that file runs.
runs() {
  # Errors are silenced before the file is opened: the process may be gone.
  [[ -r $1 ]] && tr '\0' ' ' 2>/dev/null <"/proc/$(<"$1")/cmdline" | grep -qF -- "$2 "
}

# refuse_namesake CONFIG: exits if the run directory of CONFIG has running nodes that
# were started from another cluster file with the same name.
refuse_namesake() {
  local run other pid
  run=$(run_directory "$1")
  other=$(cat "$run/config" 2>/dev/null) || return 0
  [[ -e $1 && -e $other && ! $1 -ef $other ]] || return 0
  for pid in "$run"/*.pid; do
    if runs "$pid" "$(basename "$pid" .pid).json"; then
      echo "$run has the nodes of another cluster; run bin/stop_server.sh $other, or rename $1" >&2
      exit 1
    fi
  done
}

# are_own CONFIG PIDS_COMMAND: whether the nodes that answer at the addresses of CONFIG
# are the processes that the command lists. It fails if one of them has exited.
are_own() {
  local statuses own pid
  statuses=$("$(binary gryadkactl)" status --cluster "$1" -w json 2>/dev/null) || true
  own=$("$2") || return 1
  while read -r pid; do
    grep -qx "$pid" <<<"$own" && continue
    echo "process $pid answers at an address of $1, but was not started for it" >&2
    return 1
  done < <(sed -n 's/^    "pid": \([0-9][0-9]*\).*/\1/p' <<<"$statuses")
}

# usage: prints the comment that the script begins with.
usage() {
  sed -n '2,${/^#/!q;s/^# \{0,1\}//;p}' "$script"
}

# help_if_asked ARGUMENT...: prints the usage and ends the script when --help is
# among the arguments that stand before "--".
help_if_asked() {
  local argument
  for argument in "$@"; do
    case $argument in
      --) return ;;
      --help | -h) usage && exit ;;
    esac
  done
}

# refuse WHY: ends the script with that and the calls that its usage shows.
refuse() {
  echo "$0: $1"
  usage | sed -n '/^Examples:/,$d;s/^  bin/usage: bin/p'
  echo "more: $0 --help"
  exit 2
} >&2

# read_arguments LEAST MOST [OPTION...] -- [ARGUMENT...]: sorts the arguments of
# the script. `given[OPTION]` is set for each option, wherever it stands; `words`
# gets all else: LEAST to MOST words. What stands behind "--" is a word, and so is
# a number below 0. Prints the usage when asked for help, and refuses all else.
declare -A given=()
words=()
read_arguments() {
  local least=$1 most=$2 known=" "
  shift 2
  while [[ $1 != -- ]]; do
    known+="$1 "
    shift
  done
  shift
  help_if_asked "$@"
  while (($#)); do
    case $1 in
      --)
        shift
        words+=("$@")
        break
        ;;
      --* | -[a-zA-Z]*)
        [[ $known == *" $1 "* ]] ||
          refuse "unknown option \"$1\"; write -- before an argument that starts with a dash"
        given[$1]=yes
        ;;
      *) words+=("$1") ;;
    esac
    shift
  done
  ((${#words[@]} >= least)) || refuse "missing argument"
  ((${#words[@]} <= most)) || refuse "unexpected argument \"${words[most]}\""
}

# wait_and_upload CONFIG MATRIX [PIDS_COMMAND]: waits until all nodes are ready. With
# PIDS_COMMAND, they must be the caller's own (see are_own). It then puts the
# matrix in force where chaos is allowed: the given one, or else the file `matrix` of
# this repository if it has as many rows as the cluster has nodes. Without either
# everything gets through. If the nodes refuse the matrix, the script exits.
wait_and_upload() {
  local control matrix=$2
  control=$(binary gryadkactl)
  "$control" status --cluster "$1" --wait "${START_TIMEOUT:-60s}" || return 1
  if [[ -n ${3:-} ]] && ! are_own "$1" "$3"; then
    echo "the status above is not that of $1; is another cluster using its ports?" >&2
    return 1
  fi
  if [[ -z $matrix ]]; then
    grep -Eq '"chaos": *(true|"anywhere")' "$1" || return 0
    # A line of a matrix per node.
    if [[ -r $root/matrix && $("$control" chaos get --cluster "$1" | wc -l) -eq $(wc -l <"$root/matrix") ]]; then
      matrix=$root/matrix
    fi
  fi
  if [[ -n $matrix ]]; then
    "$control" chaos upload --cluster "$1" "$matrix"
  else
    "$control" chaos heal --cluster "$1"
  fi || {
    echo "the nodes run, but the matrix was not set" >&2
    exit 1
  }
}

# read_load CLUSTER.json ARGUMENT...: sorts the arguments of a script whose options
# are those of perseus, which refuses what it does not know. `cluster` is the first
# cluster file among them, or else the first argument, `suite` the first static or
# dynamic, and `rest` all else.
read_load() {
  local argument
  cluster='' suite='' rest=()
  for argument in "${@:2}"; do
    case $argument in
      static | dynamic) [[ -z $suite ]] && suite=$argument && continue ;;
      -*) ;;
      *.json) [[ -z $cluster ]] && cluster=$(absolute "$argument") && continue ;;
    esac
    rest+=("$argument")
  done
  cluster=${cluster:-$1}
}
