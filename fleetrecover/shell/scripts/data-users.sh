# Functions that tell which processes can reach $FR_DATA and $FR_WAL. They read only /proc, where the kernel has resolved
# every link already, and so wait for no other filesystem.
FR_DATA=$(readlink -f "$FR_DATA" 2>/dev/null || printf %s "$FR_DATA")
[ -z "$FR_WAL" ] || FR_WAL=$(readlink -f "$FR_WAL" 2>/dev/null || printf %s "$FR_WAL")
export FR_DATA FR_WAL
tab=$(printf '\t')
# Reads lines of "PID OWNER". For each mount of a process that leads to the data, prints these fields with tabs between:
# PID, OWNER, how, the mount point, and the data's path as the process sees it. `how` is `bound` for a mount of the data
# itself, and else `rw` or `ro`. It is `unknown` if the mounts of none of the owner's processes could be compared.
list_mounts_of_data() {
  awk -v OFS="$tab" '
    function directory(path) { gsub(/\\040/, " ", path); gsub(/\\134/, "\\", path); return path == "/" ? path : path "/" }
    function load(pid,   file, line, field) {
      file = "/proc/" pid "/mountinfo"
      for (count = 0; (getline line <file) > 0;) {
        split(line, field, " ")
        device[field[1]] = field[3]; parent[++count] = field[2]; mode[count] = substr(field[6], 1, 2)
        source[count] = field[3] directory(field[4]); point[count] = directory(field[5])
      }
      close(file)
    }
    function locate(path,   i, best) {
      for (i = 1; i <= count; i++) if (index(path, point[i]) == 1 && length(point[i]) >= length(point[best])) best = i
      return best ? source[best] substr(path, length(point[best]) + 1) : ""
    }
    BEGIN {
      load("self")
      for (i = 1; i <= count; i++) of_host[source[i], device[parent[i]]]
      places[locate(ENVIRON["FR_DATA"] "/")]
      if (ENVIRON["FR_WAL"] != "") places[locate(ENVIRON["FR_WAL"] "/")]
    }
    { owners[$2] = $1 }
    !("" in places) {
      load($1)
      if (count) compared[$2]
      for (i = 1; i <= count; i++) for (place in places) {
        if (index(source[i], place) == 1) {
          # A mount of / brings along the mounts of the host, and one of them may be the disk of the data.
          print $1, $2, ((source[i], device[parent[i]]) in of_host ? mode[i] : "bound"), point[i], point[i]
        } else if (index(place, source[i]) == 1) {
          inside = point[i] substr(place, length(source[i]) + 1)
          if (locate(inside) == place) print $1, $2, mode[i], point[i], inside
        }
      }
    }
    END {
      for (owner in owners) if (!(owner in compared)) print owners[owner], owner, "unknown", "/", ENVIRON["FR_DATA"] "/"
    }'
}
# shellcheck disable=SC2012  # busybox's find has no -lname
open_files() { ls -l "/proc/$1/fd" 2>/dev/null; }
# `has_file_open PID DIR/`. A deleted file counts too, because the process may write there again.
has_file_open() {
  root=$(readlink "/proc/$1/root" 2>/dev/null)
  open_files "$1" | grep -F -e " -> ${root%/}$2" | grep -qvF /.fleetrecover/
}
read_program() { { read -r program <"/proc/$1/comm"; } 2>/dev/null || program=''; }
# `names_data_dir PID DIR/`
names_data_dir() { tr '\000' '\n' 2>/dev/null <"/proc/$1/cmdline" | grep -qxF -e "--data-dir=$2" -e "--data-dir=${2%/}"; }
