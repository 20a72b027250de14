package ipvs

import (
	"os"
	"strconv"
	"strings"
)

// FTPPorts returns the TCP ports whose connections the module ip_vs_ftp rewrites, or nothing if it is not loaded. In a
// reply to PASV, it replaces the server's address with that of the IPVS service.
func FTPPorts() (ports []uint16) {
	list, err := os.ReadFile("/sys/module/ip_vs_ftp/parameters/ports")
	if err != nil {
		return nil
	}
	for word := range strings.SplitSeq(strings.TrimSpace(string(list)), ",") {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}
