# In place of `pgrep -x NAME`.
pgrep() { grep -lsxF -e "$2" /proc/[0-9]*/comm | tr -dc '0-9\n' | grep .; }
