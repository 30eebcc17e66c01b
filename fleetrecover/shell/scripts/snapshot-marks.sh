# Marks keep snapshots that have data which the cluster has lost. $dir has the snapshots, and $home these two files:
#   ahead   "LOW HIGH NAME": the snapshot stays if its revision is between LOW and HIGH, both excluded.
#   taken   "BEFORE AFTER NAME": etcd's revision around each scheduled snapshot (0 if unknown), in the order of taking.
# A range spares a restore from opening every snapshot.

mark() { # LOW, HIGH, and a Unix time: marks the files written after it. $spared is a prefix of names to leave out.
  [ -d "$dir" ] || return 0
  files=$(cd "$dir" && set -- ./* && [ -r . ] && { stat -L -c '%Y %n' "$@" 2>/dev/null || true; }) || return 1
  [ -n "$files" ] || return 0
  mkdir -p "$home" || return 1
  printf '%s\n' "$files" | awk -v range="$1 $2" -v after="$3" -v spared="${spared:-/}" '
    $1 + 0 > after + 0 && sub(/^[0-9]+ \.\//, "") && index($0, spared) != 1 { print range, $0 }
  ' >> "$home/ahead" || return 1
  flush "$home/ahead"; flush "$home"
}

scheduled() { # a line "PLACE NAME MTIME HELD" for each scheduled snapshot. PLACE is its line in `taken`, or 0.
  [ ! -e "$home/ahead" ] || marks=$(cat "$home/ahead") || return 1
  {
    sed 's/^/taken /' "$home/taken" 2>/dev/null
    printf '%s\n' "${marks:-}" | sed 's/^/mark /'
    (cd "$dir" && stat -c 'file %Y %n' "$prefix"[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T??:??:??Z) 2>/dev/null
  } | awk '
    $1 == "taken" { place[$4] = NR; before[$4] = $2 + 0; after[$4] = $3 + 0 }
    $1 == "mark" && (!before[$4] || (before[$4] > $2 + 0 && after[$4] < $3 + 0)) { held[$4] = 1 }
    $1 == "file" && NF == 3 { print place[$3] + 0, $3, $2, held[$3] + 0 }
  '
}
