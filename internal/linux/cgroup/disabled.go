package cgroup

import (
	"slices"
	"strings"
)

// EnableMemory is the fix if MemoryDisabled. Only the Raspberry Pi's kernel knows cgroup_enable.
const EnableMemory = "on a Raspberry Pi, add cgroup_enable=memory to /boot/firmware/cmdline.txt; " +
	"elsewhere, remove cgroup_disable=memory from the kernel's command line; then reboot"

// MemoryDisabled reports whether the kernel was booted without its memory controller.
func MemoryDisabled() bool { return memoryDisabled(read("/proc", "cgroups"), read("/proc", "cmdline")) }

// memoryDisabled takes the contents of /proc/cgroups and /proc/cmdline. Newer kernels list in the first only the
// controllers that were built for version 1.
func memoryDisabled(cgroups, cmdline string) bool {
	for line := range strings.Lines(cgroups) {
		if f := strings.Fields(line); len(f) == 4 && f[0] == "memory" {
			return f[3] == "0"
		}
	}
	disabled := false
	for word := range strings.FieldsSeq(cmdline) {
		key, names, _ := strings.Cut(word, "=")
		isSwitch := key == "cgroup_disable" || key == "cgroup_enable"
		if isSwitch && slices.Contains(strings.Split(names, ","), "memory") {
			disabled = key == "cgroup_disable"
		}
	}
	return disabled
}
