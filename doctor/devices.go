package doctor

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Devices describes the host's files of the Container Device Interface.
type Devices struct {
	Names  []string
	Faults []string // a line for each damaged file
}

func devices(f Facts) (out []Finding) {
	const check, shown = "devices", 5
	for _, fault := range f.Devices.Faults {
		out = append(out, Finding{check, Note, "tasks cannot use the devices of " + fault,
			"remove the file, or generate it again, as with `nvidia-ctk cdi generate`"})
	}
	names := f.Devices.Names
	switch {
	case len(names) > model.MaxCDIDevices:
		found := fmt.Sprintf("services can use only the first %d of %d CDI devices", model.MaxCDIDevices, len(names))
		return append(out, Finding{check, Note, found, "remove unused names from /etc/cdi and /var/run/cdi"})
	case len(names) > shown:
		names = append(names[:shown:shown], fmt.Sprintf("and %d more", len(names)-shown))
	case len(names) == 0:
		return out
	}
	return append(out, Finding{Check: check, Verdict: OK, Found: "tasks can use " + strings.Join(names, ", ")})
}
