=== starters
starters: at most 20.0 s, 8388608 bytes, exit codes 0
FR_PLACES='/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system' FR_PROPERTIES=Id,LoadState,ActiveState,UnitFileState,SourcePath,Type,Restart,ExecStartPre,ExecStart,ExecStartPost,ExecStop,WorkingDirectory FR_ENGINES='docker|podman|nerdctl|crictl|ctr' FR_MOST=1000 FR_SETTINGS=/etc/systemd/system FR_DROP_IN=50-fleetrecover.conf FR_MARK='#fleetrecover:'
… starters.sh

