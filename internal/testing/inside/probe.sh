# Prints what a program finds in its container, as lines of KEY, a tab, and VALUE. It runs in BusyBox's shell.
# With the argument "named", the container is on a network with names.
host=$(hostname)
address=$(ip -4 -o address show eth0 2>/dev/null | awk '{sub("/.*", "", $4); print $4; exit}')

say() { printf '%s\t%s\n' "$1" "$2"; }

process() {
  say pid $$
  say directory "$PWD"
  say first-process "$(tr '\0' '\n' </proc/1/cmdline | head -1)"
  say oom-score "$(cat /proc/$$/oom_score_adj)"
  say niceness "$(awk '{print $19}' /proc/$$/stat)"
  say input "$(stat -Lc %F /proc/$$/fd/0)"
  say output "$(stat -Lc %F /proc/$$/fd/2)"
  say output-reopens "$( (: >>/proc/$$/fd/2) 2>/dev/null && echo yes || echo no)"
  say groups "$(id -G | tr ' ' '\n' | sort -un | xargs)"
  awk -F ':\t' '/^(Umask|Uid|Gid|Cap...|NoNewPrivs|Seccomp|SigIgn|SigBlk|Cpus_allowed_list):/ {
    gsub("\t", " ", $2); print "status:" $1 "\t" $2 }' /proc/$$/status
  awk -F '  +' 'NR > 1 { gsub(" ", "-", $1); print "limit:" $1 "\t" $2 " " $3 }' /proc/$$/limits
  tr '\0' '\n' </proc/$$/environ | awk '{ sub("=", "\t"); print "env:" $0 }'
}

mounts() {
  awk '{
    flags = ""; size = ""
    for (i = split($4, options, ","); i > 0; i--) {
      if (options[i] ~ /^(ro|rw|nosuid|nodev|noexec)$/) flags = options[i] " " flags
      # Only later versions of runc give a masked directory a size.
      if (options[i] ~ /^size=/ && options[i] != "size=4k") size = " " options[i]
    }
    print "mount-type:" $2 "\t" $3 size
    print "mount-flags:" $2 "\t" flags
  }' /proc/mounts
}

files() {
  set -- / /.[!.]* /* /etc/* /dev/*
  stat -c 'file:%n	%F %a %u:%g %t:%T %N' "$@" 2>/dev/null | sed 's/regular empty/regular/'
  for path; do
    if [ -L "$path" ]; then
      continue
    elif [ -f "$path" ]; then
      true >>"$path" && say "writable:$path" yes
    elif [ -d "$path" ] && [ "$path" != /dev/mqueue ]; then
      true >"$path/.probe" && say "writable:$path" yes
    fi
  done 2>/dev/null
}

# It leaves out counters, random keys, and interfaces that only one engine has.
sysctls() {
  cd /proc/sys
  grep -rs . net fs/mqueue kernel/domainname kernel/msgm* kernel/sem kernel/shm[am]* |
    grep -Ev '_count:|_key:|_secret:|/(conf|neigh)/(eth[1-9]|[^aedl])' |
    awk '{ gsub("\t", " "); sub(":", "\t"); print "sysctl:" $0 }'
  cd "$OLDPWD"
}

cgroups() {
  say cgroup-root "$(awk -F : '$2 == "" || $2 == "memory" { root = root " " ($3 == "/") } END { print root }' \
    /proc/self/cgroup)"
  cd /sys/fs/cgroup
  grep -s . /dev/null cgroup.controllers cgroup.type cpu.max cpu.weight memory.max memory.swap.max memory.oom.group \
    pids.max cpu/cpu.cfs_*_us cpu/cpu.shares memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes \
    pids/pids.max | awk '{ sub(":", "\t"); print "cgroup:" $0 }'
  cd "$OLDPWD"
}

names() {
  say hostname-file "$(cat /etc/hostname)"
  say own-full-name "$(timeout 2 hostname -f 2>/dev/null)"
  awk '!/^#/ && NF { for (i = 2; i <= NF; i++) all[$i] = all[$i] " " $1 }
    END { for (name in all) print "hosts:" name "\t" all[name] }' /etc/hosts
  awk '!/^#/ && NF { key = $1; $1 = ""; all[key] = all[key] $0 }
    END { for (key in all) print "resolv.conf:" key "\t" all[key] }' /etc/resolv.conf
  [ "$1" = named ] || return 0
  say forward-name "$(nslookup -type=a "$host" | awk '/^Name:/ { getline; print $2 }')"
  say reverse-name "$(nslookup "$address" | awk '/name = / { print $NF }')"
}

{ process; mounts; files; sysctls; cgroups; names "$1"; say end yes; } >/dev/shm/facts
# Addresses and ids are chosen by the engine.
sed -E "s/\b${address:-ADDRESS}\b/ADDRESS/g; s/\.[0-9a-z]{25}\././; s/\b$(echo "$host" | grep -Ex '.{12}' || echo ID)\b/ID/g" \
  /dev/shm/facts
